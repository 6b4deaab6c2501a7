{{- /*
What the operator may do where PostgresClusters are. It must itself hold what it grants: the Role of the instances
(leases) and of the backup Jobs (backups, backups/status). It deletes nothing but old Backups, automatic schedules, expired copies, PodMonitors, NetworkPolicies, budgets, pods that restart, and StatefulSets
and claims that it replaces: what belongs to a cluster goes with it, by owner references. On OpenShift only those who may delete an object may change its owner references.
*/ -}}
{{- define "pgherd.rules" -}}
{{- $owners := ternary ", delete" "" (or .Values.rbac.ownerReferencesEnforced (eq (include "pgherd.assignedIds" .) "true")) -}}
# Patch: a request by annotation is removed once it was taken up. Delete: a restored copy goes when its keepFor is over.
- apiGroups: [pgherd.dev]
  resources: [postgresclusters]
  verbs: [get, list, watch, patch, delete]
# Create and delete: a cluster has an automatic schedule until it gets one of the user's.
- apiGroups: [pgherd.dev]
  resources: [backupschedules]
  verbs: [get, list, watch, create, delete]
- apiGroups: [pgherd.dev]
  resources: [backups]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [pgherd.dev]
  resources: [postgresroles]
  verbs: [get, list, watch, patch]
- apiGroups: [pgherd.dev]
  resources: [postgresclusters/status, backupschedules/status, backups/status, postgresroles/status]
  verbs: [get, patch, update]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
# PgBouncer and the relay, for clusters that have them; each goes when it is not wanted any more.
- apiGroups: [apps]
  resources: [deployments, daemonsets]
  verbs: [get, list, watch, create, patch, delete]
# The operator only grants this to the relays, which follow the endpoints of their cluster's Services.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [services, configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch{{ $owners }}]
# No list and no watch: the operator knows the names of the Secrets that are its business.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, patch, update{{ $owners }}]
# The role label; and pods are made anew for a change of their template.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, patch, delete]
# A pooler on a lost node is marked as not ready, so that its Service sends no new clients there.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
# More processor time or memory for a pod that runs.
- apiGroups: [""]
  resources: [pods/resize]
  verbs: [patch]
{{- if dig "inPlaceUpgrades" true .Values.rbac }}
# The next major version of PostgreSQL beside an instance that is to be upgraded.
- apiGroups: [""]
  resources: [pods/ephemeralcontainers]
  verbs: [patch]
{{- end }}
# Volumes grow, go with their cluster where its deletionPolicy is Delete, and are replaced by those of another storage class.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, patch, delete]
- apiGroups: ["", events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# Only there stands why a Job or a StatefulSet gets no pod.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
# The register of each cluster; list and watch are granted on to its instances.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, patch, update{{ $owners }}]
# Delete: spec.disruptionBudget can turn a cluster's budgets off.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# Delete: spec.networkPolicy can turn a cluster's policy off.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
# A Job that has never run is replaced when its settings change.
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, create, delete]
# The PodMonitor that spec.monitoring asks for; it goes when it is not asked for any more.
- apiGroups: [monitoring.coreos.com]
  resources: [podmonitors]
  verbs: [get, create, patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings]
  verbs: [get, list, watch, create, patch{{ $owners }}]
{{- end }}
