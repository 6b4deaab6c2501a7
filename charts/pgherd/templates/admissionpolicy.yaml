{{- include "pgherd.restoreDefaults" . -}}
{{- $enabled := .Values.admissionPolicy.enabled }}
{{- if eq (toString $enabled) "auto" }}
{{- $enabled = or .Values.crds.enabled (not .Values.watch.namespaces) }}
{{- end }}
{{- if $enabled }}
{{- $name := printf "%s-deletion" (include "pgherd.fullname" .) }}
---
# Refuses the deletion of a PostgresCluster where spec.deletionPolicy says so: rules of a definition see no deletions.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [pgherd.dev]
        apiVersions: ["*"]
        operations: [DELETE]
        resources: [postgresclusters]
  variables:
    - name: policy
      expression: "has(oldObject.spec.deletionPolicy) ? oldObject.spec.deletionPolicy : 'Retain'"
    # What the operator has carried out of it.
    - name: effective
      expression: >-
        has(oldObject.status) && has(oldObject.status.effective) && has(oldObject.status.effective.deletionPolicy)
        ? oldObject.status.effective.deletionPolicy : 'Retain'
    # A namespace takes everything along, and would only never end.
    - name: namespaceGoes
      expression: has(namespaceObject.metadata.deletionTimestamp)
  validations:
    - expression: "variables.namespaceGoes || variables.policy != 'Forbid'"
      reason: Forbidden
      messageExpression: >-
        'spec.deletionPolicy of the PostgresCluster ' + oldObject.metadata.name + ' is Forbid. To delete it, first set that to Retain (volumes and
        Secrets stay) or to Delete (they go with it)'
    - expression: "variables.namespaceGoes || variables.policy == 'Delete' || variables.effective != 'Delete'"
      reason: Forbidden
      messageExpression: >-
        'the volumes of the PostgresCluster ' + oldObject.metadata.name + ' would still go with it, although spec.deletionPolicy is ' +
        variables.policy + ' by now. Try again in a moment, when status.effective.deletionPolicy is no longer Delete'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "pgherd.labels" . | nindent 4 }}
  {{- include "pgherd.annotations" . | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
