# Refuses all writes of the operator in one namespace. There it is as good as away, while other tests keep it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: e2e-plugin-away}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: e2e-plugin-away}
    resourceRules:
      - {apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: [CREATE, UPDATE], scope: Namespaced}
  validations:
    - expression: "!request.userInfo.username.startsWith('system:serviceaccount:pgherd-system:')"
      message: the operator is away
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: e2e-plugin-away}
spec: {policyName: e2e-plugin-away, validationActions: [Deny]}
