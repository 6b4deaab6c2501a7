# Admission rules of the kind that Kyverno, Gatekeeper and AKS commonly enforce. e2e/with/test-cluster.sh applies them.
#
# They judge only pgherd's own objects, and only in a namespace with the label pgherd.dev/rules:
#   common   the rules that pgherd must meet with any manifest
#   all      also the rules that need the user's own values; docs/platforms.md has the settings
#
# One test injects a container named mesh into the pods of Jobs. The rules skip that container.
---
# A migration leads the Services of its source to the same pods as those of its target, so it is exempt.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: rule-unique-selectors}
spec:
  paramKind: {apiVersion: v1, kind: Service}
  matchConstraints:
    objectSelector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [services]}
  validations:
  - message: Two Services must not have the same selector.
    expression: >-
      object.metadata.name == params.metadata.name || object.spec.selector != params.spec.selector ||
      'pgherd.dev/leads-to' in object.metadata.labels || 'pgherd.dev/leads-to' in params.metadata.labels
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: rule-unique-selectors}
spec:
  policyName: rule-unique-selectors
  validationActions: [Deny]
  paramRef: {selector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}, parameterNotFoundAction: Allow}
  matchResources:
    namespaceSelector: {matchExpressions: [{key: pgherd.dev/rules, operator: In, values: [common, all]}]}
---
# What every pod must have.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: rule-pods}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}
    - {apiGroups: [apps, batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [statefulsets, deployments, jobs]}
  variables:
  - {name: pod, expression: "has(object.spec.template) ? object.spec.template.spec : object.spec"}
  - {name: main, expression: "variables.pod.containers.filter(c, c.name != 'mesh')"}
  - {name: containers, expression: "variables.main + variables.pod.?initContainers.orValue([])"}
  validations:
  - message: Each container needs a liveness probe and a readiness probe, with a timeout above one second.
    expression: >-
      variables.main.all(c, c.?livenessProbe.?timeoutSeconds.orValue(0) > 1 && c.?readinessProbe.?timeoutSeconds.orValue(0) > 1)
  - message: A pod must not mount the default token of its ServiceAccount.
    expression: >-
      !variables.pod.?automountServiceAccountToken.orValue(true)
  - message: Each container needs a read-only root file system.
    expression: >-
      variables.containers.all(c, c.?securityContext.?readOnlyRootFilesystem.orValue(false))
  - message: A pod must have an owner, and the label app.kubernetes.io/name.
    expression: >-
      'app.kubernetes.io/name' in object.metadata.labels && (oldObject != null || has(object.metadata.ownerReferences) || request.kind.kind != 'Pod')
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: rule-pods}
spec:
  policyName: rule-pods
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: pgherd.dev/rules, operator: In, values: [common, all]}]}
---
# A ServiceAccount gives its token only to pods that ask for it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: rule-accounts}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [serviceaccounts]}
  validations:
  - message: A ServiceAccount must not mount its token by default.
    expression: >-
      !object.?automountServiceAccountToken.orValue(true)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: rule-accounts}
spec:
  policyName: rule-accounts
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: pgherd.dev/rules, operator: In, values: [common, all]}]}
---
# The user sets spec.resources, and resources for each pooler.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: rule-resources}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}
    - {apiGroups: [apps, batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [statefulsets, deployments, jobs]}
  variables:
  - {name: pod, expression: "has(object.spec.template) ? object.spec.template.spec : object.spec"}
  - {name: main, expression: "variables.pod.containers.filter(c, c.name != 'mesh')"}
  - {name: containers, expression: "variables.main + variables.pod.?initContainers.orValue([])"}
  validations:
  - message: Each container needs requests for CPU and memory, and a memory limit.
    expression: >-
      variables.containers.all(c, c.?resources.?requests.?cpu.hasValue() && c.?resources.?requests.?memory.hasValue() &&
      c.?resources.?limits.?memory.hasValue())
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: rule-resources}
spec:
  policyName: rule-resources
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: pgherd.dev/rules, operator: In, values: [all]}]}
---
# The user sets spec.inheritedMetadata.labels.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: rule-labels}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}
    resourceRules:
    - {apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: ["*"], scope: Namespaced}
    # Kubernetes makes these, and copies some labels to them.
    excludeResourceRules:
    - {apiGroups: ["", discovery.k8s.io, apps], apiVersions: ["*"], operations: ["*"], resources: [endpoints, endpointslices, controllerrevisions]}
    - {apiGroups: [pgherd.dev], apiVersions: ["*"], operations: ["*"], resources: ["*"]}
  validations:
  - message: Each object needs the label team.
    expression: >-
      'team' in object.metadata.labels
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: rule-labels}
spec:
  policyName: rule-labels
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: pgherd.dev/rules, operator: In, values: [all]}]}
---
# The user names the images, in the Helm values or in the manifest.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: rule-images}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}
    - {apiGroups: [apps, batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [statefulsets, deployments, jobs]}
  variables:
  - {name: pod, expression: "has(object.spec.template) ? object.spec.template.spec : object.spec"}
  - {name: main, expression: "variables.pod.containers.filter(c, c.name != 'mesh')"}
  - {name: containers, expression: "variables.main + variables.pod.?initContainers.orValue([])"}
  validations:
  - message: Each image must come from the registry localhost, and have a tag other than latest.
    expression: >-
      variables.containers.all(c, c.image.matches('^localhost[:/].*:[^/]+$') && !c.image.endsWith(':latest'))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: rule-images}
spec:
  policyName: rule-images
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: pgherd.dev/rules, operator: In, values: [all]}]}
---
# The default meets this rule, but spec.affinity replaces the default.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: rule-spreading}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {app.kubernetes.io/managed-by: pgherd}}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}
    - {apiGroups: [apps, batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [statefulsets, deployments, jobs]}
  variables:
  - {name: pod, expression: "has(object.spec.template) ? object.spec.template.spec : object.spec"}
  - {name: main, expression: "variables.pod.containers.filter(c, c.name != 'mesh')"}
  - {name: containers, expression: "variables.main + variables.pod.?initContainers.orValue([])"}
  validations:
  - message: Several replicas need a podAntiAffinity or topologySpreadConstraints.
    expression: >-
      !has(object.spec.replicas) || object.spec.replicas < 2 || variables.pod.?affinity.?podAntiAffinity.hasValue() ||
      has(variables.pod.topologySpreadConstraints)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: rule-spreading}
spec:
  policyName: rule-spreading
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: pgherd.dev/rules, operator: In, values: [all]}]}
