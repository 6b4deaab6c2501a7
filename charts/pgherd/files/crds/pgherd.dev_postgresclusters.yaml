# Generated from crds/src by `make crds`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: postgresclusters.pgherd.dev
spec:
  group: pgherd.dev
  names:
    categories:
    - pgherd
    kind: PostgresCluster
    plural: postgresclusters
    shortNames:
    - pgc
    singular: postgrescluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.readyInstances
      name: Instances
      type: string
    - jsonPath: .status.primary
      name: Primary
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.lastBackup.completedAt
      name: Last-Backup
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.attention
      name: Attention
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.timeline
      name: Timeline
      priority: 1
      type: integer
    - jsonPath: .status.endpoint
      name: Endpoint
      priority: 1
      type: string
    - jsonPath: .status.appSecret
      name: Secret
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A PostgreSQL cluster: one primary, its streaming replicas, and where their backups go.'
        properties:
          spec:
            description: 'A PostgreSQL cluster: one primary, its streaming replicas, and where their backups go.'
            properties:
              affinity:
                description: Scheduling rules instead of the default, which spreads instances over nodes. Jobs follow `nodeAffinity` alone, poolers all but `podAntiAffinity`.
                nullable: true
                properties:
                  nodeAffinity:
                    description: Describes node affinity scheduling rules for the pod.
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node matches the corresponding matchExpressions; the node(s) with the highest sum are the most preferred.
                        items:
                          description: An empty preferred scheduling term matches all objects with implicit weight 0 (i.e. it's a no-op). A null preferred scheduling term matches no objects (i.e. is also a no-op).
                          properties:
                            preference:
                              description: A node selector term, associated with the corresponding weight.
                              properties:
                                matchExpressions:
                                  description: A list of node selector requirements by node's labels.
                                  items:
                                    description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchFields:
                                  description: A list of node selector requirements by node's fields.
                                  items:
                                    description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                              type: object
                            weight:
                              description: Weight associated with matching the corresponding nodeSelectorTerm, in the range 1-100.
                              format: int32
                              type: integer
                          required:
                          - preference
                          - weight
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to an update), the system may or may not try to eventually evict the pod from its node.
                        properties:
                          nodeSelectorTerms:
                            description: Required. A list of node selector terms. The terms are ORed.
                            items:
                              description: A null or empty node selector term matches no objects. The requirements of them are ANDed. The TopologySelectorTerm type implements a subset of the NodeSelectorTerm.
                              properties:
                                matchExpressions:
                                  description: A list of node selector requirements by node's labels.
                                  items:
                                    description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchFields:
                                  description: A list of node selector requirements by node's fields.
                                  items:
                                    description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                              type: object
                            type: array
                        required:
                        - nodeSelectorTerms
                        type: object
                    type: object
                  podAffinity:
                    description: Describes pod affinity scheduling rules (e.g. co-locate this pod in the same node, zone, etc. as some other pod(s)).
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                        items:
                          description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                          properties:
                            podAffinityTerm:
                              description: Required. A pod affinity term, associated with the corresponding weight.
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                              format: int32
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                        items:
                          description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                          properties:
                            labelSelector:
                              description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                  items:
                                    description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                            matchLabelKeys:
                              description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                  items:
                                    description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                            namespaces:
                              description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                              items:
                                type: string
                              type: array
                            topologyKey:
                              description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                              type: string
                          required:
                          - topologyKey
                          type: object
                        type: array
                    type: object
                  podAntiAffinity:
                    description: Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in the same node, zone, etc. as some other pod(s)).
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: The scheduler will prefer to schedule pods to nodes that satisfy the anti-affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling anti-affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                        items:
                          description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                          properties:
                            podAffinityTerm:
                              description: Required. A pod affinity term, associated with the corresponding weight.
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                              format: int32
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: If the anti-affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the anti-affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                        items:
                          description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                          properties:
                            labelSelector:
                              description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                  items:
                                    description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                            matchLabelKeys:
                              description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                  items:
                                    description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                            namespaces:
                              description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                              items:
                                type: string
                              type: array
                            topologyKey:
                              description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                              type: string
                          required:
                          - topologyKey
                          type: object
                        type: array
                    type: object
                type: object
              backup:
                description: Where backups and WAL go. Without it nothing is archived.
                nullable: true
                properties:
                  compression:
                    description: 'How hard backups are compressed. Default: with level 1 of zstd.'
                    nullable: true
                    properties:
                      maxLevel:
                        description: The highest level, down to -50. Below 1 backups get larger and take less processor time.
                        format: int32
                        maximum: 19.0
                        minimum: -50.0
                        nullable: true
                        type: integer
                      minLevel:
                        description: The lowest level, up to 19. Above 1 backups get smaller and take more processor time, above 9 much more memory too.
                        format: int32
                        maximum: 19.0
                        minimum: -50.0
                        nullable: true
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: minLevel must not be above maxLevel
                      rule: '!has(self.minLevel) || !has(self.maxLevel) || self.minLevel <= self.maxLevel'
                    - message: 'there is no level 0: set 3, which is zstd''s default'
                      rule: (!has(self.minLevel) || self.minLevel != 0) && (!has(self.maxLevel) || self.maxLevel != 0)
                  encryption:
                    description: |-
                      Encrypts what is stored before it leaves the pods, by age: backups and WAL. Holds for what is written from now on; what is
                      there stays as it is. Default: nothing is encrypted.
                    nullable: true
                    properties:
                      identitySecretRef:
                        description: |-
                          Secret with the key `identity`: one or more lines `AGE-SECRET-KEY-1…`. The instances need it to make replicas, to fetch WAL
                          and to recover; what was encrypted for an earlier recipient needs the earlier line as well.
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      recipients:
                        description: |-
                          Public keys as `age-keygen` prints them: each of them can open what is stored, for example the cluster's and one that is
                          kept offline. A change holds for what is written from then on.
                        items:
                          maxLength: 62
                          type: string
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-validations:
                        - message: 'a recipient must be a public key of age-keygen: age1 and 58 characters'
                          rule: self.all(r, r.matches('^age1[02-9ac-hj-np-z]{58}$'))
                    required:
                    - identitySecretRef
                    - recipients
                    type: object
                  maxRate:
                    description: |-
                      A backup reads at most so many bytes a second from its instance, such as 100Mi; from 32Ki to 1Gi, as PostgreSQL has it. Without
                      it: no limit.
                    maxLength: 32
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: 'maxRate must be a quantity from 32Ki to 1Gi, such as 100Mi: bytes per second'
                      rule: isQuantity(self) && quantity(self).compareTo(quantity('32Ki')) >= 0 && quantity(self).compareTo(quantity('1Gi')) <= 0
                  method:
                    description: |-
                      How a data directory is read for a backup: sent by the server (`Stream`), or read from its files by the agent beside it (`Local`), in the
                      instance's own container. A Backup without it does as its cluster says, a cluster without it streams. What is stored is the same.
                    enum:
                    - Stream
                    - Local
                    nullable: true
                    type: string
                  objectStore:
                    description: The object store.
                    properties:
                      allowHttp:
                        description: |-
                          True: `endpoint` may be `http://` to any host. Whoever is on the way can then read what is sent, unless `encryption` is set, and
                          change it.
                        nullable: true
                        type: boolean
                      bucket:
                        description: The bucket. It must exist.
                        type: string
                        x-kubernetes-validations:
                        - message: bucket must have 3 to 63 characters of a-z, 0-9, '.' and '-'
                          rule: self.matches('^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$')
                      caSecretRef:
                        description: 'Secret with the key `ca.crt`: PEM certificates to trust instead of the public ones.'
                        nullable: true
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      credentialsSecretRef:
                        description: |-
                          Secret with the store's keys. Without it pods use the identity that Amazon EKS gives their ServiceAccounts: a role by annotation
                          (see `serviceAccount`) or an EKS Pod Identity association; never the role of their node.
                        nullable: true
                        properties:
                          accessKeyIdKey:
                            description: 'Its key with the access key''s id. Default: `accessKeyId`, `AWS_ACCESS_KEY_ID` or `ACCESS_KEY_ID`, whichever is there.'
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: 'accessKeyIdKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                              rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                          secretAccessKeyKey:
                            description: |-
                              Its key with the secret access key. Default: `secretAccessKey`, `AWS_SECRET_ACCESS_KEY`, `SECRET_ACCESS_KEY` or
                              `ACCESS_SECRET_KEY`, whichever is there.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: 'secretAccessKeyKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                              rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                          sessionTokenKey:
                            description: |-
                              Its key with the session token of temporary credentials. Default: `sessionToken`, `AWS_SESSION_TOKEN` or `ACCESS_SESSION_TOKEN`,
                              if one of them is there.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: 'sessionTokenKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                              rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                        required:
                        - name
                        type: object
                      endpoint:
                        description: |-
                          Address of the store, `https://host:port`; an IPv6 address stands in brackets. `http://` goes to a loopback or cluster-internal name;
                          to any other host it needs `allowHttp: true`.
                        maxLength: 300
                        type: string
                        x-kubernetes-validations:
                        - message: endpoint must look like https://host:port, without user, path or query
                          rule: self.matches(r'^https?://([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?/?$')
                      pathStyle:
                        description: |-
                          Address objects as `https://host/bucket/key`, not as `https://bucket.host/key`. Default: true, which most stores understand;
                          Alibaba Cloud OSS wants false.
                        nullable: true
                        type: boolean
                      prefix:
                        description: Put before every key. Without it the namespace's name is used, so that namespaces don't mix.
                        maxLength: 300
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: prefix must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'
                          rule: self.matches('^[A-Za-z0-9_.=-]+(/[A-Za-z0-9_.=-]+)*$') && !self.split('/').exists(p, p == '.' || p == '..')
                      region:
                        description: 'Region that requests are signed for. Default: us-east-1.'
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - bucket
                    - endpoint
                    type: object
                    x-kubernetes-validations:
                    - message: 'endpoint: http:// is not encrypted, so outside the Kubernetes cluster it needs allowHttp: true; better use https://'
                      rule: '!self.endpoint.startsWith(''http://'') || (has(self.allowHttp) && self.allowHttp) || self.endpoint.matches(r''^http://([-A-Za-z0-9]+|127[.][-.A-Za-z0-9]*|\[[0:]*1\]|[-.A-Za-z0-9]*[.]svc([.][-.A-Za-z0-9]*)?|[-.A-Za-z0-9]*[.]cluster[.]local)(:[0-9]+)?/?$'')'
                  resources:
                    description: |-
                      CPU and memory of the Jobs that make, verify and remove backups. What is left out is pgherd's own choice; where the instances have a
                      limit of processor time, the Jobs have one too.
                    nullable: true
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: Name must match the name of one entry in pod.spec.resourceClaims of the Pod where this field is used. It makes that resource available inside a container.
                              type: string
                            request:
                              description: Request is the name chosen for a request in the referenced claim. If empty, everything from the claim is made available, otherwise only the result of this request.
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                          x-kubernetes-int-or-string: true
                        description: 'Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                        - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                      requests:
                        additionalProperties:
                          description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                          x-kubernetes-int-or-string: true
                        description: 'Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    type: object
                required:
                - objectStore
                type: object
              bootstrap:
                description: |-
                  Where the data of a new cluster comes from. Default: an empty database. It can be corrected until the cluster has its
                  database; from then on it does nothing, and can be removed. Where PersistentVolumeClaims of the cluster's name hold a database
                  already, the cluster goes on with that, and the condition RecoverySkipped says so.
                nullable: true
                properties:
                  initdb:
                    description: 'How an empty database is made. Default: UTF8, with the locale C.UTF-8.'
                    nullable: true
                    properties:
                      encoding:
                        description: 'Encoding, such as UTF8 or LATIN1. Default: UTF8.'
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      locale:
                        description: 'How text is sorted and read, such as de_DE.UTF-8 (libc), de-DE (icu) or C.UTF-8 (builtin). The image must know it. Default: C.UTF-8.'
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      localeProvider:
                        description: 'Who knows the rules of a locale. `libc`: the image''s C library. `icu`: the ICU library. `builtin`: PostgreSQL itself, from 17 on.'
                        enum:
                        - libc
                        - icu
                        - builtin
                        nullable: true
                        type: string
                      walSegmentSize:
                        description: 'Size of a WAL file in MiB: a power of two from 1 to 1024. Default: 16.'
                        format: int64
                        maximum: 1024.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                        x-kubernetes-validations:
                        - message: walSegmentSize must be a power of two from 1 to 1024 (MiB)
                          rule: self in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]
                    type: object
                    x-kubernetes-validations:
                    - message: localeProvider icu needs a locale, such as de-DE, or und for no particular language
                      rule: '!has(self.localeProvider) || self.localeProvider != ''icu'' || has(self.locale)'
                    - message: localeProvider builtin knows the locales C, C.UTF-8 and (from PostgreSQL 18 on) PG_UNICODE_FAST; others need libc or icu
                      rule: '!has(self.localeProvider) || self.localeProvider != ''builtin'' || !has(self.locale) || self.locale in [''C'', ''C.UTF-8'', ''PG_UNICODE_FAST'']'
                  recovery:
                    description: Restore a backup and recover to a target.
                    nullable: true
                    properties:
                      from:
                        description: The backup.
                        properties:
                          archive:
                            description: |-
                              The whole key of a tar archive that `pg_basebackup --format=tar --wal-method=fetch` wrote, plain or compressed by gzip
                              or zstd, to be imported. Its superuser must be called postgres.
                            maxLength: 1024
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: archive is the key of an object, without the bucket and without a slash at its start
                              rule: '!self.startsWith(''/'')'
                          backupId:
                            description: |-
                              The backup's id. Default: the newest from before the target. With target.name it has to be one from before that restore
                              point.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: backupId must be an id as status.id of a Backup shows it
                              rule: self.matches('^[0-9A-Za-z-]{1,80}$')
                          backupRef:
                            description: A Backup in this namespace.
                            nullable: true
                            properties:
                              name:
                                description: The object's name.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          cluster:
                            description: The name of the cluster in the store.
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          encryption:
                            description: What opens it, where it is encrypted.
                            nullable: true
                            properties:
                              identitySecretRef:
                                description: 'Secret with the key `identity`: one or more lines `AGE-SECRET-KEY-1…`.'
                                properties:
                                  name:
                                    description: The object's name.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                            required:
                            - identitySecretRef
                            type: object
                          objectStore:
                            description: A store, where no Backup object is left.
                            nullable: true
                            properties:
                              allowHttp:
                                description: |-
                                  True: `endpoint` may be `http://` to any host. Whoever is on the way can then read what is sent, unless `encryption` is set, and
                                  change it.
                                nullable: true
                                type: boolean
                              bucket:
                                description: The bucket. It must exist.
                                type: string
                                x-kubernetes-validations:
                                - message: bucket must have 3 to 63 characters of a-z, 0-9, '.' and '-'
                                  rule: self.matches('^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$')
                              caSecretRef:
                                description: 'Secret with the key `ca.crt`: PEM certificates to trust instead of the public ones.'
                                nullable: true
                                properties:
                                  name:
                                    description: The object's name.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              credentialsSecretRef:
                                description: |-
                                  Secret with the store's keys. Without it pods use the identity that Amazon EKS gives their ServiceAccounts: a role by annotation
                                  (see `serviceAccount`) or an EKS Pod Identity association; never the role of their node.
                                nullable: true
                                properties:
                                  accessKeyIdKey:
                                    description: 'Its key with the access key''s id. Default: `accessKeyId`, `AWS_ACCESS_KEY_ID` or `ACCESS_KEY_ID`, whichever is there.'
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'accessKeyIdKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                      rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  secretAccessKeyKey:
                                    description: |-
                                      Its key with the secret access key. Default: `secretAccessKey`, `AWS_SECRET_ACCESS_KEY`, `SECRET_ACCESS_KEY` or
                                      `ACCESS_SECRET_KEY`, whichever is there.
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'secretAccessKeyKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                      rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                                  sessionTokenKey:
                                    description: |-
                                      Its key with the session token of temporary credentials. Default: `sessionToken`, `AWS_SESSION_TOKEN` or `ACCESS_SESSION_TOKEN`,
                                      if one of them is there.
                                    maxLength: 253
                                    minLength: 1
                                    nullable: true
                                    type: string
                                    x-kubernetes-validations:
                                    - message: 'sessionTokenKey must be a key of the Secret: letters, digits, ''-'', ''_'' and ''.'''
                                      rule: self.matches('^[-._a-zA-Z0-9]+$') && self != '.' && !self.startsWith('..')
                                required:
                                - name
                                type: object
                              endpoint:
                                description: |-
                                  Address of the store, `https://host:port`; an IPv6 address stands in brackets. `http://` goes to a loopback or cluster-internal name;
                                  to any other host it needs `allowHttp: true`.
                                maxLength: 300
                                type: string
                                x-kubernetes-validations:
                                - message: endpoint must look like https://host:port, without user, path or query
                                  rule: self.matches(r'^https?://([A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?/?$')
                              pathStyle:
                                description: |-
                                  Address objects as `https://host/bucket/key`, not as `https://bucket.host/key`. Default: true, which most stores understand;
                                  Alibaba Cloud OSS wants false.
                                nullable: true
                                type: boolean
                              prefix:
                                description: Put before every key. Without it the namespace's name is used, so that namespaces don't mix.
                                maxLength: 300
                                nullable: true
                                type: string
                                x-kubernetes-validations:
                                - message: prefix must be path parts of A-Z a-z 0-9 _ . = - separated by single slashes, without '.' or '..'
                                  rule: self.matches('^[A-Za-z0-9_.=-]+(/[A-Za-z0-9_.=-]+)*$') && !self.split('/').exists(p, p == '.' || p == '..')
                              region:
                                description: 'Region that requests are signed for. Default: us-east-1.'
                                maxLength: 63
                                minLength: 1
                                nullable: true
                                type: string
                            required:
                            - bucket
                            - endpoint
                            type: object
                            x-kubernetes-validations:
                            - message: 'endpoint: http:// is not encrypted, so outside the Kubernetes cluster it needs allowHttp: true; better use https://'
                              rule: '!self.endpoint.startsWith(''http://'') || (has(self.allowHttp) && self.allowHttp) || self.endpoint.matches(r''^http://([-A-Za-z0-9]+|127[.][-.A-Za-z0-9]*|\[[0:]*1\]|[-.A-Za-z0-9]*[.]svc([.][-.A-Za-z0-9]*)?|[-.A-Za-z0-9]*[.]cluster[.]local)(:[0-9]+)?/?$'')'
                          systemId:
                            description: The database system identifier, needed if clusters of the same name share the store.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: systemId must be a decimal number
                              rule: self.matches('^[0-9]{1,20}$')
                        type: object
                        x-kubernetes-validations:
                        - message: give exactly one of backupRef and objectStore
                          rule: has(self.backupRef) != has(self.objectStore)
                        - message: objectStore needs cluster, the name that the cluster had when it was backed up, or archive, the key of a tar archive of pg_basebackup
                          rule: has(self.objectStore) == (has(self.cluster) || has(self.archive))
                        - message: 'archive cannot be combined with cluster, systemId, backupId or encryption: those are for backups made by pgherd'
                          rule: '!has(self.archive) || !(has(self.cluster) || has(self.systemId) || has(self.backupId) || has(self.encryption))'
                        - message: 'encryption goes with objectStore: with backupRef the identity of the Backup''s cluster is used'
                          rule: '!has(self.encryption) || has(self.objectStore)'
                      target:
                        description: 'Where to stop. Default: at the end of the archive.'
                        nullable: true
                        properties:
                          immediate:
                            description: 'True: stop as soon as the backup is consistent.'
                            nullable: true
                            type: boolean
                          lsn:
                            description: A WAL position such as 0/3000060.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: lsn must look like 16/B374D848
                              rule: self.matches('^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$')
                          name:
                            description: A restore point made by pg_create_restore_point.
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          time:
                            description: The last commit at or before this time, RFC 3339 with a zone.
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: time must be RFC 3339 with a zone, such as 2026-11-22T02:00:00Z
                              rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)?(Z|[+-][0-9]{2}:[0-9]{2})$')
                        type: object
                        x-kubernetes-validations:
                        - message: give exactly one of time, lsn, name and immediate
                          rule: '[has(self.time), has(self.lsn), has(self.name), has(self.immediate)].filter(x, x).size() == 1'
                    required:
                    - from
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'give only one of initdb and recovery: restored data keeps the encoding, locale and size of WAL files that it has'
                  rule: '!(has(self.initdb) && has(self.recovery))'
              deletionPolicy:
                description: |-
                  What stays when the cluster is deleted. `Retain` (default): volumes and Secrets, which a new cluster of that name uses again. `Delete`: nothing.
                  `Forbid`: the chart's admission policy refuses the deletion; without that policy it means `Retain`. Backups always stay.
                enum:
                - Retain
                - Delete
                - Forbid
                nullable: true
                type: string
              env:
                description: Environment variables of PostgreSQL's container.
                items:
                  description: An environment variable of PostgreSQL's container.
                  properties:
                    name:
                      description: Its name. POD_*, PG* and AWS_* are pgherd's own.
                      maxLength: 100
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: name must have letters, digits and '_', and not begin with POD_, PG or AWS_, which pgherd sets
                        rule: self.matches('^[A-Za-z_][A-Za-z0-9_]*$') && !self.matches('^(POD_|PG|AWS_)')
                    value:
                      description: Its value.
                      maxLength: 10000
                      type: string
                  required:
                  - name
                  - value
                  type: object
                maxItems: 100
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              failover:
                description: When a failover happens.
                nullable: true
                properties:
                  delay:
                    description: 'Wait this long, after the primary is known to be gone, before another is promoted. Default: 0s.'
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: delay must be a duration such as 30s
                      rule: self.matches('^[0-9]{1,6}(ms|s|m|h)$')
                  maxLag:
                    description: 'In mode `Off`: promote no replica that is further behind than this many bytes of WAL, such as 16Mi. Default: no bound.'
                    maxLength: 32
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: maxLag must be a quantity that is not negative, such as 16Mi
                      rule: isQuantity(self) && quantity(self).compareTo(quantity('0')) >= 0
                  stallTimeout:
                    description: |-
                      How long the primary may be stalled before a healthy replica takes over. It is stalled while it writes no WAL and its disk or its
                      PostgreSQL does not respond. Raise this for storage that is known to pause. At least 5s. Default: 10s.
                    maxLength: 8
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: stallTimeout must be a duration of 5s or longer, such as 60s
                      rule: self.matches('^[0-9]{1,6}(ms|s|m|h)$') && duration(self) >= duration('5s')
                type: object
              image:
                description: 'PostgreSQL image, instead of the one chosen by `version`: any image with the PostgreSQL server programs.'
                maxLength: 500
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: image must be an image reference without spaces
                  rule: self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
              imagePullSecrets:
                description: Secrets to pull the image with.
                items:
                  description: The name of an object in the same namespace.
                  properties:
                    name:
                      description: The object's name.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                nullable: true
                type: array
              inheritedMetadata:
                description: Labels and annotations for the pods and what belongs to them.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: 'Annotations, such as `sidecar.istio.io/inject: "false"`.'
                    maxProperties: 50
                    nullable: true
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: 'Labels, such as `team: shop`.'
                    maxProperties: 50
                    nullable: true
                    type: object
                type: object
              instances:
                description: 'How many instances run: one primary, the others replicas. 0 stops the cluster and keeps its data.'
                format: int64
                maximum: 100.0
                minimum: 0.0
                type: integer
              migration:
                description: 'Databases that come over from another server while it serves: another major version without an outage, or the way to pgherd.'
                nullable: true
                properties:
                  databases:
                    description: 'The databases. Default: all but `postgres`.'
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 50
                    minItems: 1
                    nullable: true
                    type: array
                  from:
                    description: The other server.
                    properties:
                      clusterRef:
                        description: A PostgresCluster in this namespace. Once writes go to this cluster, the Services of that one lead here as well.
                        nullable: true
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      connectionSecretRef:
                        description: Secret with `uri`, the connection string of a superuser, and `ca.crt`, the CA of the server's certificate.
                        nullable: true
                        properties:
                          name:
                            description: The object's name.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: give exactly one of clusterRef and connectionSecretRef
                      rule: has(self.clusterRef) != has(self.connectionSecretRef)
                  writes:
                    description: 'Which of two servers takes writes. `Source`: the other one. `Here`: this cluster. A change moves them within a moment, without losing any.'
                    enum:
                    - Source
                    - Here
                    nullable: true
                    type: string
                required:
                - from
                type: object
              monitoring:
                description: 'Metrics of PostgreSQL itself. Default: none; the operator''s own are served in any case.'
                nullable: true
                properties:
                  podMonitor:
                    description: 'True: pgherd makes a PodMonitor, by which a Prometheus Operator finds the instances. Default: false.'
                    nullable: true
                    type: boolean
                  queries:
                    description: |-
                      Queries of your own, in the form of postgres_exporter's queries.yaml. They are run on each instance as a role that can read
                      statistics and change nothing, for five seconds at most.
                    items:
                      description: Where queries stand.
                      properties:
                        configMapKeyRef:
                          description: A key of a ConfigMap in this namespace.
                          properties:
                            key:
                              description: The key.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The object's name.
                              maxLength: 253
                              minLength: 1
                              type: string
                          required:
                          - key
                          - name
                          type: object
                      required:
                      - configMapKeyRef
                      type: object
                    maxItems: 20
                    nullable: true
                    type: array
                type: object
              nodeSelector:
                additionalProperties:
                  type: string
                description: Node labels that instances and Jobs need.
                nullable: true
                type: object
              pooler:
                description: 'PgBouncer between clients and the primary. Default: none.'
                nullable: true
                properties:
                  image:
                    description: 'An image with PgBouncer 1.19 or later. Default: the one of the operator''s chart.'
                    maxLength: 500
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: image must be an image reference without spaces
                      rule: self.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
                  instances:
                    description: 'How many pods run. Default: 2.'
                    format: int64
                    maximum: 50.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  mode:
                    description: |-
                      When a client's connection to PostgreSQL is free for the next one. `Session`: once the client has gone; all that PostgreSQL offers works.
                      `Transaction`: at each transaction's end; what a session keeps, such as LISTEN or SET, is lost, and a planned switchover is a pause and no error. Default:
                      `Session`.
                    enum:
                    - Session
                    - Transaction
                    nullable: true
                    type: string
                  parameters:
                    additionalProperties:
                      description: IntOrString is a type that can hold an int32 or a string.  When used in JSON or YAML marshalling and unmarshalling, it produces or consumes the inner type.  This allows you to have, for example, a JSON field that can accept a name or number.
                      x-kubernetes-int-or-string: true
                    description: PgBouncer's own settings, such as `default_pool_size`. Where it listens, whom it lets in and where it leads to is pgherd's.
                    maxProperties: 100
                    nullable: true
                    type: object
                    x-kubernetes-validations:
                    - message: parameters are PgBouncer's settings in small letters, such as default_pool_size
                      rule: self.all(name, name.matches('^[a-z0-9_]+$'))
                  resources:
                    description: CPU and memory of each pod.
                    nullable: true
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: Name must match the name of one entry in pod.spec.resourceClaims of the Pod where this field is used. It makes that resource available inside a container.
                              type: string
                            request:
                              description: Request is the name chosen for a request in the referenced claim. If empty, everything from the claim is made available, otherwise only the result of this request.
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                          x-kubernetes-int-or-string: true
                        description: 'Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                        - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                      requests:
                        additionalProperties:
                          description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                          x-kubernetes-int-or-string: true
                        description: 'Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        type: object
                        x-kubernetes-validations:
                        - message: cpu must be a quantity such as 500m or 2
                          rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                        - message: memory must be a quantity such as 512Mi or 2Gi
                          rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    type: object
                  tlsSecretRef:
                    description: 'Secret with `tls.crt` and `tls.key` that clients of the pooler are shown, such as one of a public CA. Default: the servers'' certificate.'
                    nullable: true
                    properties:
                      name:
                        description: The object's name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
              postgresql:
                description: PostgreSQL settings.
                nullable: true
                properties:
                  parameters:
                    description: |-
                      Parameters of postgresql.conf. Any may be set, except those for archiving, TLS, replication and durability. The condition
                      `InstancesCurrent` names a parameter that was left out.
                    maxProperties: 300
                    nullable: true
                    properties:
                      archive_cleanup_command:
                        description: 'Refused, because pgherd sets it: set retention in a BackupSchedule.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set retention in a BackupSchedule'
                          rule: 'false'
                      archive_command:
                        description: 'Refused, because pgherd sets it: set backup.objectStore.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set backup.objectStore'
                          rule: 'false'
                      archive_library:
                        description: 'Refused, because pgherd sets it: set backup.objectStore.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set backup.objectStore'
                          rule: 'false'
                      archive_mode:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      cluster_name:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      data_directory:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      data_sync_retry:
                        description: 'pgherd keeps it at `off` or `false`: leave it out.'
                        enum:
                        - 'off'
                        - 'false'
                        - false
                        x-kubernetes-preserve-unknown-fields: true
                      fsync:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      full_page_writes:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      hba_file:
                        description: 'Refused, because pgherd sets it: set postgresql.pgHba.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set postgresql.pgHba'
                          rule: 'false'
                      hot_standby:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      ident_file:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      listen_addresses:
                        description: 'pgherd keeps it at `*`: leave it out.'
                        enum:
                        - '*'
                        x-kubernetes-preserve-unknown-fields: true
                      log_directory:
                        description: 'Refused, because pgherd sets it: leave it out; read the log with kubectl logs.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out; read the log with kubectl logs'
                          rule: 'false'
                      logging_collector:
                        description: 'pgherd keeps it at `off` or `false`: leave it out.'
                        enum:
                        - 'off'
                        - 'false'
                        - false
                        x-kubernetes-preserve-unknown-fields: true
                      password_encryption:
                        description: 'pgherd keeps it at `scram-sha-256`: leave it out.'
                        enum:
                        - scram-sha-256
                        x-kubernetes-preserve-unknown-fields: true
                      port:
                        description: 'pgherd keeps it at `5432`: leave it out.'
                        enum:
                        - '5432'
                        - 5432
                        x-kubernetes-preserve-unknown-fields: true
                      primary_conninfo:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      primary_slot_name:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      recovery_end_command:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      restart_after_crash:
                        description: 'pgherd keeps it at `off` or `false`: leave it out.'
                        enum:
                        - 'off'
                        - 'false'
                        - false
                        x-kubernetes-preserve-unknown-fields: true
                      restore_command:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      ssl:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      ssl_ca_file:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      ssl_cert_file:
                        description: 'Refused, because pgherd sets it: set tls.secretRef.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set tls.secretRef'
                          rule: 'false'
                      ssl_key_file:
                        description: 'Refused, because pgherd sets it: set tls.secretRef.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set tls.secretRef'
                          rule: 'false'
                      synchronous_commit:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      synchronous_standby_names:
                        description: 'Refused, because pgherd sets it: set synchronous.mode and synchronous.replicas.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: set synchronous.mode and synchronous.replicas'
                          rule: 'false'
                      unix_socket_directories:
                        description: 'Refused, because pgherd sets it: leave it out.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'this parameter is set by pgherd: leave it out'
                          rule: 'false'
                      wal_level:
                        description: '`replica` (default), or `logical` for logical replication.'
                        type: string
                        x-kubernetes-validations:
                        - message: 'wal_level must be replica, or logical for logical replication: replicas and the WAL archive need all of the WAL'
                          rule: self in ['replica','logical']
                      wal_log_hints:
                        description: 'pgherd keeps it at `on` or `true`: leave it out.'
                        enum:
                        - 'on'
                        - 'true'
                        - true
                        x-kubernetes-preserve-unknown-fields: true
                      wal_receiver_timeout:
                        description: 'pgherd keeps it at `5s`: leave it out.'
                        enum:
                        - 5s
                        x-kubernetes-preserve-unknown-fields: true
                      wal_sender_timeout:
                        description: 'pgherd keeps it at `5s`: leave it out.'
                        enum:
                        - 5s
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  pgHba:
                    description: 'Entries of pg_hba.conf after pgherd''s own and before its closing lines. An entry is for clients with TLS, and with `tls.mode: Optional` for all.'
                    items:
                      description: One entry of pg_hba.conf.
                      properties:
                        address:
                          description: CIDR such as 10.0.0.0/8, or `all`.
                          maxLength: 60
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: address must be a CIDR such as 10.0.0.0/8, or all
                            rule: self == 'all' || isCIDR(self)
                        database:
                          description: Database name, or `all`.
                          maxLength: 63
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: database must be all, or a name without quotes and line breaks
                            rule: '!self.contains(''"'') && !self.contains(''\n'') && !self.contains(''\r'')'
                        method:
                          description: |-
                            How the client proves who it is. `scram-sha-256`: by a password, which is not sent. `md5`: likewise, also for roles whose password is stored
                            as MD5. `cert`: by a certificate of the cluster's CA or `tls.clientCaSecretRef` whose common name is the role. `reject`: not at all, it is refused.
                          enum:
                          - scram-sha-256
                          - md5
                          - cert
                          - reject
                          type: string
                        user:
                          description: Role name, or `all`.
                          maxLength: 63
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: user must be all, or a name without quotes and line breaks
                            rule: '!self.contains(''"'') && !self.contains(''\n'') && !self.contains(''\r'')'
                      required:
                      - address
                      - database
                      - method
                      - user
                      type: object
                    maxItems: 100
                    nullable: true
                    type: array
                type: object
              priorityClassName:
                description: Priority class of the instances and of all Jobs but verifications.
                nullable: true
                type: string
              replicaSource:
                description: |-
                  Which copy a new replica is built from. `Auto`: the newest backup where it is usable and cheaper, else an instance. `Backup`: the
                  newest backup where it is usable. `Instance`: always an instance. Default: `Auto`.
                enum:
                - Auto
                - Backup
                - Instance
                nullable: true
                type: string
              resources:
                description: CPU and memory of each instance.
                nullable: true
                properties:
                  claims:
                    description: |-
                      Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                      This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                      This field is immutable. It can only be set for containers.
                    items:
                      description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                      properties:
                        name:
                          description: Name must match the name of one entry in pod.spec.resourceClaims of the Pod where this field is used. It makes that resource available inside a container.
                          type: string
                        request:
                          description: Request is the name chosen for a request in the referenced claim. If empty, everything from the claim is made available, otherwise only the result of this request.
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                  limits:
                    additionalProperties:
                      description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                      x-kubernetes-int-or-string: true
                    description: 'Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                    type: object
                    x-kubernetes-validations:
                    - message: cpu must be a quantity such as 500m or 2
                      rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                    - message: memory must be a quantity such as 512Mi or 2Gi
                      rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                    - message: 'memory must have a unit such as Mi: m means thousandths of a byte'
                      rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || !self[''memory''].matches(''^[1-9][0-9]{0,5}m$'')'
                  requests:
                    additionalProperties:
                      description: "Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.\n\nThe serialization format is:\n\n``` <quantity>        ::= <signedNumber><suffix>\n\n\t(Note that <suffix> may be empty, from the \"\" case in <decimalSI>.)\n\n<digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= \"+\" | \"-\" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei\n\n\t(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)\n\n<decimalSI>       ::= m | \"\" | k | M | G | T | P | E\n\n\t(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)\n\n<decimalExponent> ::= \"e\" <signedNumber> | \"E\" <signedNumber> ```\n\nNo matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.\n\nWhen a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.\n\nBefore serializing, Quantity will be put in \"canonical form\". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:\n\n- No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.\n\nThe sign will be omitted unless the number is negative.\n\nExamples:\n\n- 1.5 will be serialized as \"1500m\" - 1.5Gi will be serialized as \"1536Mi\"\n\nNote that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.\n\nNon-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)\n\nThis format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation."
                      x-kubernetes-int-or-string: true
                    description: 'Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                    type: object
                    x-kubernetes-validations:
                    - message: cpu must be a quantity such as 500m or 2
                      rule: '!(''cpu'' in self) || self[''cpu''] != string(self[''cpu'']) || isQuantity(self[''cpu''])'
                    - message: memory must be a quantity such as 512Mi or 2Gi
                      rule: '!(''memory'' in self) || self[''memory''] != string(self[''memory'']) || isQuantity(self[''memory''])'
                type: object
              restore:
                description: |-
                  Restore this running cluster in place, from its own backups: everything after the target is left. Carried out once
                  for each new id; one that stands here when the cluster is made is ignored.
                nullable: true
                properties:
                  backupId:
                    description: |-
                      The backup's id, as status.id of a Backup shows it. Default: the newest from before the target. With target.name it has to
                      be one from before that restore point.
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: backupId must be an id as status.id of a Backup shows it
                      rule: self.matches('^[0-9A-Za-z-]{1,80}$')
                  id:
                    description: Tells this restore from every other one, for example today's date.
                    maxLength: 63
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: id must have letters, digits, '.', '_' and '-', and begin and end with a letter or digit
                      rule: self.matches('^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$')
                  target:
                    description: 'Where to stop. Default: at the end of the archive.'
                    nullable: true
                    properties:
                      immediate:
                        description: 'True: stop as soon as the backup is consistent.'
                        nullable: true
                        type: boolean
                      lsn:
                        description: A WAL position such as 0/3000060.
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: lsn must look like 16/B374D848
                          rule: self.matches('^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$')
                      name:
                        description: A restore point made by pg_create_restore_point.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      time:
                        description: The last commit at or before this time, RFC 3339 with a zone.
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: time must be RFC 3339 with a zone, such as 2026-11-22T02:00:00Z
                          rule: self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)?(Z|[+-][0-9]{2}:[0-9]{2})$')
                    type: object
                    x-kubernetes-validations:
                    - message: give exactly one of time, lsn, name and immediate
                      rule: '[has(self.time), has(self.lsn), has(self.name), has(self.immediate)].filter(x, x).size() == 1'
                  timeline:
                    description: |-
                      The timeline whose history is followed. Default: the present one. An earlier one undoes a restore: what came after its
                      target is in the archive still.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                required:
                - id
                type: object
                x-kubernetes-validations:
                - message: 'each restore needs its own id: set a new restore.id together with the other changes'
                  rule: self.id != oldSelf.id || self == oldSelf
              roles:
                description: |-
                  Who may log in, and to which databases. Each role gets a Secret with what its application needs to connect. Without a role that owns a
                  database a new cluster gets role and database `app`. Roles of applications in other folders can be a PostgresRole of their own.
                items:
                  description: A role of a cluster, with what only somebody who may edit the cluster can give.
                  properties:
                    bypassrls:
                      description: Whether row security does not hold for it.
                      nullable: true
                      type: boolean
                    connectionLimit:
                      description: 'How many connections it may have at a time; -1: as many as there are.'
                      format: int32
                      maximum: 262143.0
                      minimum: -1.0
                      nullable: true
                      type: integer
                    createdb:
                      description: Whether it may create databases.
                      nullable: true
                      type: boolean
                    createrole:
                      description: Whether it may create roles.
                      nullable: true
                      type: boolean
                    databases:
                      description: Databases that the role works in. Those that are missing are created and belong to it. Removing one here drops nothing.
                      items:
                        description: A database that a role works in.
                        properties:
                          access:
                            description: |-
                              What a role may do in a database. `Owner`: the database belongs to it. `ReadOnly`: it reads all tables of another role's database, and
                              those that its owner makes later. `ReadWrite`: it also changes their rows. On tables of extensions and of roles with special rights it
                              gets no more than the database's owner has. Default: `Owner`.
                            enum:
                            - Owner
                            - ReadOnly
                            - ReadWrite
                            nullable: true
                            type: string
                          connectionLimit:
                            description: 'How many connections it takes at a time; -1: as many as there are.'
                            format: int32
                            maximum: 262143.0
                            minimum: -1.0
                            nullable: true
                            type: integer
                          encoding:
                            description: 'Encoding of a new database. Default: the cluster''s.'
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          extensions:
                            description: Extensions that are created in it, with those that they need.
                            items:
                              description: An extension of a database.
                              properties:
                                name:
                                  description: Its name, as in `CREATE EXTENSION`. The image must have it.
                                  maxLength: 63
                                  minLength: 1
                                  type: string
                                schema:
                                  description: 'The schema that its objects are made in. Default: its own choice, mostly public.'
                                  maxLength: 63
                                  minLength: 1
                                  nullable: true
                                  type: string
                                version:
                                  description: 'It is brought to this version. Default: a new one gets the image''s, one that is there stays.'
                                  maxLength: 63
                                  minLength: 1
                                  nullable: true
                                  type: string
                              required:
                              - name
                              type: object
                            maxItems: 50
                            nullable: true
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                          locale:
                            description: 'Locale of a new database. Default: the cluster''s.'
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          localeProvider:
                            description: 'Who knows the rules of a locale. `libc`: the image''s C library. `icu`: the ICU library. `builtin`: PostgreSQL itself, from 17 on.'
                            enum:
                            - libc
                            - icu
                            - builtin
                            nullable: true
                            type: string
                          name:
                            description: The database's name.
                            maxLength: 63
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: 'name must be a database of your own, without line breaks or tabs: not postgres, template0 or template1'
                              rule: '!(self in [''postgres'',''template0'',''template1'']) && !self.contains(''\n'') && !self.contains(''\r'') && !self.contains(''\t'')'
                          schemas:
                            description: Schemas that are created in it, and belong to the role.
                            items:
                              maxLength: 63
                              minLength: 1
                              type: string
                            maxItems: 50
                            nullable: true
                            type: array
                        required:
                        - name
                        type: object
                        x-kubernetes-validations:
                        - message: 'extensions, schemas, connectionLimit, encoding and locale need access Owner: set them at the role that owns the database'
                          rule: '!has(self.access) || self.access == ''Owner'' || !(has(self.extensions) || has(self.schemas) || has(self.connectionLimit) || has(self.encoding) || has(self.locale) || has(self.localeProvider))'
                      maxItems: 50
                      nullable: true
                      type: array
                      x-kubernetes-list-map-keys:
                      - name
                      x-kubernetes-list-type: map
                    inRoles:
                      description: Roles that it is a member of. Others that it is a member of already stay.
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 50
                      nullable: true
                      type: array
                      x-kubernetes-validations:
                      - message: inRoles must be names without line breaks
                        rule: self.all(r, !r.contains('\n') && !r.contains('\r'))
                    login:
                      description: 'Whether it may log in. Default: true for a new role.'
                      nullable: true
                      type: boolean
                    name:
                      description: The role's name in PostgreSQL. `postgres` lets the superuser log in over the network, by the password of `passwordSecretRef`.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: name must not have line breaks or tabs
                        rule: '!self.contains(''\n'') && !self.contains(''\r'') && !self.contains(''\t'')'
                    passwordPolicy:
                      description: |-
                        Who keeps a role's password. `Managed`: pgherd replaces any password that is not the Secret's, within ten minutes and on each new primary.
                        `External`: something else rotates it in PostgreSQL, such as Vault. pgherd sets the Secret's password only while the role has none, and the
                        Secret does not follow a rotation. Default: `Managed`.
                      enum:
                      - Managed
                      - External
                      nullable: true
                      type: string
                    passwordSecretRef:
                      description: Secret with the key `password` (not a hash), made before or after this; a change of it holds within a minute. Without it pgherd makes a password.
                      nullable: true
                      properties:
                        name:
                          description: The object's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    replication:
                      description: Whether it may read the WAL, as change data capture does.
                      nullable: true
                      type: boolean
                    superuser:
                      description: Whether it is a superuser.
                      nullable: true
                      type: boolean
                    validUntil:
                      description: 'Its password holds until then, RFC 3339; `infinity`: for ever.'
                      maxLength: 64
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: validUntil must be RFC 3339 with a zone, such as 2027-01-01T00:00:00Z, or infinity
                        rule: self == 'infinity' || self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+)?(Z|[+-][0-9]{2}:[0-9]{2})$')
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: 'name must not be pgherd_replication, public, none or begin with pg_: these names are reserved'
                    rule: '!self.name.startsWith(''pg_'') && self.name != ''pgherd_replication'' && self.name != ''public'' && self.name != ''none'''
                  - message: 'the role postgres needs passwordSecretRef: with it the superuser may log in over TLS'
                    rule: self.name != 'postgres' || has(self.passwordSecretRef)
                maxItems: 200
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              serviceAccount:
                description: What the ServiceAccounts of instances and backup Jobs carry.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations by which a cloud lets the pods into the object store, such as `eks.amazonaws.com/role-arn`.
                    maxProperties: 50
                    nullable: true
                    type: object
                type: object
              services:
                description: 'From where clients reach the cluster. Default: from within the Kubernetes cluster.'
                nullable: true
                properties:
                  r:
                    description: '`NAME-r`, which leads to any instance.'
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: 'Annotations, such as `external-dns.alpha.kubernetes.io/hostname: db.example.com`.'
                        maxProperties: 50
                        nullable: true
                        type: object
                      externalTrafficPolicy:
                        description: |-
                          How traffic from outside reaches PostgreSQL. `Cluster`: over any node, and PostgreSQL sees the node's address. `Local`: over the node of the instance
                          alone, and clients keep their address, so that entries of `pgHba` can tell them apart. Default: `Cluster`.
                        enum:
                        - Cluster
                        - Local
                        nullable: true
                        type: string
                      loadBalancerClass:
                        description: 'Which load balancer, where there are several. Set it together with the type: an existing load balancer keeps its class.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        description: Who may connect, such as 203.0.113.0/24, where the load balancer can tell.
                        items:
                          maxLength: 60
                          type: string
                        maxItems: 100
                        nullable: true
                        type: array
                        x-kubernetes-validations:
                        - message: loadBalancerSourceRanges must be CIDRs such as 203.0.113.0/24
                          rule: self.all(range, isCIDR(range))
                      type:
                        description: |-
                          From where a Service is reached. `ClusterIP`: from within the Kubernetes cluster. `NodePort`: besides, by a port of each node. `LoadBalancer`: besides, by an
                          address of its own. Default: `ClusterIP`.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: 'loadBalancerClass and loadBalancerSourceRanges need type: LoadBalancer'
                      rule: (has(self.type) && self.type == 'LoadBalancer') || (!has(self.loadBalancerClass) && !has(self.loadBalancerSourceRanges))
                    - message: 'externalTrafficPolicy needs type: LoadBalancer or NodePort'
                      rule: '!has(self.externalTrafficPolicy) || (has(self.type) && self.type != ''ClusterIP'')'
                  ro:
                    description: '`NAME-ro`, which leads to replicas.'
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: 'Annotations, such as `external-dns.alpha.kubernetes.io/hostname: db.example.com`.'
                        maxProperties: 50
                        nullable: true
                        type: object
                      externalTrafficPolicy:
                        description: |-
                          How traffic from outside reaches PostgreSQL. `Cluster`: over any node, and PostgreSQL sees the node's address. `Local`: over the node of the instance
                          alone, and clients keep their address, so that entries of `pgHba` can tell them apart. Default: `Cluster`.
                        enum:
                        - Cluster
                        - Local
                        nullable: true
                        type: string
                      loadBalancerClass:
                        description: 'Which load balancer, where there are several. Set it together with the type: an existing load balancer keeps its class.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        description: Who may connect, such as 203.0.113.0/24, where the load balancer can tell.
                        items:
                          maxLength: 60
                          type: string
                        maxItems: 100
                        nullable: true
                        type: array
                        x-kubernetes-validations:
                        - message: loadBalancerSourceRanges must be CIDRs such as 203.0.113.0/24
                          rule: self.all(range, isCIDR(range))
                      type:
                        description: |-
                          From where a Service is reached. `ClusterIP`: from within the Kubernetes cluster. `NodePort`: besides, by a port of each node. `LoadBalancer`: besides, by an
                          address of its own. Default: `ClusterIP`.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: 'loadBalancerClass and loadBalancerSourceRanges need type: LoadBalancer'
                      rule: (has(self.type) && self.type == 'LoadBalancer') || (!has(self.loadBalancerClass) && !has(self.loadBalancerSourceRanges))
                    - message: 'externalTrafficPolicy needs type: LoadBalancer or NodePort'
                      rule: '!has(self.externalTrafficPolicy) || (has(self.type) && self.type != ''ClusterIP'')'
                  rw:
                    description: '`NAME-rw`, which leads to the primary.'
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: 'Annotations, such as `external-dns.alpha.kubernetes.io/hostname: db.example.com`.'
                        maxProperties: 50
                        nullable: true
                        type: object
                      externalTrafficPolicy:
                        description: |-
                          How traffic from outside reaches PostgreSQL. `Cluster`: over any node, and PostgreSQL sees the node's address. `Local`: over the node of the instance
                          alone, and clients keep their address, so that entries of `pgHba` can tell them apart. Default: `Cluster`.
                        enum:
                        - Cluster
                        - Local
                        nullable: true
                        type: string
                      loadBalancerClass:
                        description: 'Which load balancer, where there are several. Set it together with the type: an existing load balancer keeps its class.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        description: Who may connect, such as 203.0.113.0/24, where the load balancer can tell.
                        items:
                          maxLength: 60
                          type: string
                        maxItems: 100
                        nullable: true
                        type: array
                        x-kubernetes-validations:
                        - message: loadBalancerSourceRanges must be CIDRs such as 203.0.113.0/24
                          rule: self.all(range, isCIDR(range))
                      type:
                        description: |-
                          From where a Service is reached. `ClusterIP`: from within the Kubernetes cluster. `NodePort`: besides, by a port of each node. `LoadBalancer`: besides, by an
                          address of its own. Default: `ClusterIP`.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        nullable: true
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: 'loadBalancerClass and loadBalancerSourceRanges need type: LoadBalancer'
                      rule: (has(self.type) && self.type == 'LoadBalancer') || (!has(self.loadBalancerClass) && !has(self.loadBalancerSourceRanges))
                    - message: 'externalTrafficPolicy needs type: LoadBalancer or NodePort'
                      rule: '!has(self.externalTrafficPolicy) || (has(self.type) && self.type != ''ClusterIP'')'
                type: object
              storage:
                description: The volume of each instance. For another storage class the instances are built anew one by one, each on a new volume.
                properties:
                  autoGrow:
                    description: |-
                      Has the volumes grow by themselves: by a quarter when one is 80% full, and to twice their size if that happens again
                      within a day. Without it they have `size`.
                    nullable: true
                    properties:
                      maxSize:
                        description: The size at which they stop, such as 200Gi.
                        maxLength: 32
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: maxSize must be a positive quantity such as 200Gi
                          rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                    required:
                    - maxSize
                    type: object
                  size:
                    description: |-
                      Size of the volume, such as 10Gi. Volumes grow where their storage class lets them, and never shrink; a size that they can't
                      have is said in the condition `InstancesCurrent`, and can be set back.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a positive quantity such as 10Gi
                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                  storageClassName:
                    description: 'Storage class. Default: the default class of the Kubernetes cluster, and volumes that are there keep theirs.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - size
                type: object
              suspend:
                description: |-
                  True: the operator changes nothing and does not fail over. PostgreSQL keeps running. Requests by annotation wait, and are
                  carried out afterwards.
                nullable: true
                type: boolean
              synchronous:
                description: 'Whether a commit waits for replicas. Default: `Off`.'
                nullable: true
                properties:
                  mode:
                    description: |-
                      `Off`: commits don't wait. `Required`: an acknowledged commit is on `replicas` replicas, else it waits. `Preferred`:
                      as `Required` while that many replicas stream; when one has been missing for three seconds, commits wait for as many
                      as there are, down to none.
                    enum:
                    - 'Off'
                    - Preferred
                    - Required
                    type: string
                  replicas:
                    description: 'How many replicas must have a commit on disk. Default: 1.'
                    format: int64
                    maximum: 99.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                required:
                - mode
                type: object
              tls:
                description: How clients connect.
                nullable: true
                properties:
                  altNames:
                    description: |-
                      Further names and addresses that the server's certificate is good for, such as db.example.com. Those of a load balancer of `services` are
                      in it by themselves.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 50
                    nullable: true
                    type: array
                    x-kubernetes-validations:
                    - message: altNames must be DNS names in small letters, or IP addresses
                      rule: self.all(name, isIP(name) || name.matches('^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
                  clientCaSecretRef:
                    description: Secret whose `ca.crt` has further CAs for clients that `pgHba` admits by `cert`. Their certificates open none of pgherd's own roles.
                    nullable: true
                    properties:
                      name:
                        description: The object's name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    description: |-
                      Whether clients need TLS. `Required`: a client without it is refused. `Optional`: it is let in by its password like any other, and what it
                      sends and reads can be seen on the network. Replication uses TLS in either mode. Default: `Required`.
                    enum:
                    - Required
                    - Optional
                    nullable: true
                    type: string
                  secretRef:
                    description: |-
                      Secret with a server certificate of your own, in the keys that cert-manager writes: `tls.crt`, `tls.key` and `ca.crt`. It must be good for `*.<cluster>-pods`,
                      `<cluster>-rw` and `<cluster>-ro`, each followed by `.<namespace>.svc`. Default: one of the cluster's own CA.
                    nullable: true
                    properties:
                      name:
                        description: The object's name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
              tolerations:
                description: Taints that instances and Jobs tolerate.
                items:
                  description: The pod this Toleration is attached to tolerates any taint that matches the triple <key,value,effect> using the matching operator <operator>.
                  properties:
                    effect:
                      description: Effect indicates the taint effect to match. Empty means match all taint effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                      type: string
                    key:
                      description: Key is the taint key that the toleration applies to. Empty means match all taint keys. If the key is empty, operator must be Exists; this combination means to match all values and all keys.
                      type: string
                    operator:
                      description: Operator represents a key's relationship to the value. Valid operators are Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so that a pod can tolerate all taints of a particular category.
                      type: string
                    tolerationSeconds:
                      description: TolerationSeconds represents the period of time the toleration (which must be of effect NoExecute, otherwise this field is ignored) tolerates the taint. By default, it is not set, which means tolerate the taint forever (do not evict). Zero and negative values will be treated as 0 (evict immediately) by the system.
                      format: int64
                      type: integer
                    value:
                      description: Value is the taint value the toleration matches to. If the operator is Exists, the value should be empty, otherwise just a regular string.
                      type: string
                  type: object
                nullable: true
                type: array
              topologySpreadConstraints:
                description: Spreading over zones or nodes. A constraint without `labelSelector` counts the cluster's own instances.
                items:
                  description: TopologySpreadConstraint specifies how to spread matching pods among the given topology.
                  properties:
                    labelSelector:
                      description: LabelSelector is used to find matching pods. Pods that match this label selector are counted to determine the number of pods in their corresponding topology domain.
                      properties:
                        matchExpressions:
                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                          items:
                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                type: string
                              operator:
                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                          type: object
                      type: object
                    matchLabelKeys:
                      description: |-
                        MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                        This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                      items:
                        type: string
                      type: array
                    maxSkew:
                      description: 'MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It''s a required field. Default value is 1 and 0 is not allowed.'
                      format: int32
                      type: integer
                    minDomains:
                      description: |-
                        MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                        For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                      format: int32
                      type: integer
                    nodeAffinityPolicy:
                      description: |-
                        NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                        If this value is nil, the behavior is equivalent to the Honor policy.
                      type: string
                    nodeTaintsPolicy:
                      description: |-
                        NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                        If this value is nil, the behavior is equivalent to the Ignore policy.
                      type: string
                    topologyKey:
                      description: TopologyKey is the key of node labels. Nodes that have a label with this key and identical values are considered to be in the same topology. We consider each <key, value> as a "bucket", and try to put balanced number of pods into each bucket. We define a domain as a particular instance of a topology. Also, we define an eligible domain as a domain whose nodes meet the requirements of nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each Node is a domain of that topology. And, if TopologyKey is "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                      type: string
                    whenUnsatisfiable:
                      description: |-
                        WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                          but giving higher precedence to topologies that would help reduce the
                          skew.
                        A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                      type: string
                  required:
                  - maxSkew
                  - topologyKey
                  - whenUnsatisfiable
                  type: object
                nullable: true
                type: array
              updates:
                description: 'When instances restart for a change that needs it. Default: at once, the replicas one by one and the primary last.'
                nullable: true
                properties:
                  majorVersion:
                    description: |-
                      How the data is brought to another major version. `InPlace`: pg_upgrade looks at it while the cluster serves; then the primary stops, upgrades its data and
                      serves again, and its replicas follow.
                    enum:
                    - InPlace
                    nullable: true
                    type: string
                  strategy:
                    description: |-
                      `Automatic`: pgherd restarts the replicas one by one, then moves the primary role and restarts the former primary. `Supervised`: it restarts the replicas, and the
                      primary waits for the annotation `pgherd.dev/switchover: any` (a single instance for `pgherd.dev/restart: now`). `OnDelete`: an instance restarts when somebody
                      deletes its pod.
                    enum:
                    - Automatic
                    - Supervised
                    - OnDelete
                    nullable: true
                    type: string
                  windows:
                    description: |-
                      A change begins to restart instances only at these times, and is then brought to its end. Failovers, drains and `pgherd.dev/restart: now` don't wait for
                      them. Default: at any time.
                    items:
                      description: A time that comes again and again.
                      properties:
                        duration:
                          description: For how long, such as 90m or 4h.
                          maxLength: 5
                          type: string
                          x-kubernetes-validations:
                          - message: duration must be a whole number with m or h, such as 90m or 4h
                            rule: self.matches('^[1-9][0-9]{0,3}[mh]$')
                        schedule:
                          description: 'When it opens, as a cron expression with five fields: minute, hour, day of month, month, day of week.'
                          maxLength: 200
                          minLength: 6
                          type: string
                        timeZone:
                          description: 'IANA time zone, such as Europe/Berlin. Default: UTC.'
                          maxLength: 64
                          minLength: 1
                          nullable: true
                          type: string
                      required:
                      - duration
                      - schedule
                      type: object
                    maxItems: 20
                    nullable: true
                    type: array
                type: object
              version:
                description: 'PostgreSQL major version; the image is chosen by the operator. Without `version` and `image`: 17, or the version of the backup that the cluster is recovered from.'
                format: int64
                maximum: 18.0
                minimum: 15.0
                nullable: true
                type: integer
              walStorage:
                description: |-
                  A volume of its own for each instance's WAL: so WAL never takes the room of the data, and can be on a faster class. Without it WAL is on the
                  volume of the data. It can be added to a cluster, and not be removed.
                nullable: true
                properties:
                  autoGrow:
                    description: |-
                      Has the volumes grow by themselves: by a quarter when one is 80% full, and to twice their size if that happens again
                      within a day. Without it they have `size`.
                    nullable: true
                    properties:
                      maxSize:
                        description: The size at which they stop, such as 200Gi.
                        maxLength: 32
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: maxSize must be a positive quantity such as 200Gi
                          rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                    required:
                    - maxSize
                    type: object
                  size:
                    description: |-
                      Size of the volume, such as 10Gi. Volumes grow where their storage class lets them, and never shrink; a size that they can't
                      have is said in the condition `InstancesCurrent`, and can be set back.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a positive quantity such as 10Gi
                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                  storageClassName:
                    description: 'Storage class. Default: the default class of the Kubernetes cluster, and volumes that are there keep theirs.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - size
                type: object
            required:
            - instances
            - storage
            type: object
            x-kubernetes-validations:
            - message: 'synchronous.replicas must be less than instances: the primary is not one of its own replicas. For one instance, remove synchronous or set its mode to "Off"'
              rule: '!has(self.synchronous) || self.synchronous.mode == ''Off'' || self.instances == 0 || (has(self.synchronous.replicas) ? self.synchronous.replicas : 1) < self.instances'
            - message: restore needs backup.objectStore, which the cluster is restored from
              rule: '!has(self.restore) || has(self.backup)'
            - message: 'walStorage cannot be removed: the instances have their WAL there; for a cluster without it restore a backup into a new one'
              rule: '!has(oldSelf.walStorage) || has(self.walStorage)'
          status:
            default:
              observedGeneration: -1
            description: What is, as far as the operator knows.
            nullable: true
            properties:
              appSecret:
                description: 'The Secret by which applications connect: user, password, host, port, dbname and uri.'
                nullable: true
                type: string
              attention:
                description: |-
                  What to look at although the cluster may be Ready: the reasons of those conditions that are False and have no part in `Ready`, such as
                  `Archiving`, `BackupHealthy`, `VolumesHaveRoom` or `InstancesCurrent`. Their messages say more. Absent while all is well.
                nullable: true
                type: string
              backup:
                description: What can be restored from the object store; absent without one.
                nullable: true
                properties:
                  archiveLagBytes:
                    description: WAL that the archive has yet to get, in bytes, roughly; absent below 256 MiB. The metric has it exactly.
                    format: int64
                    nullable: true
                    type: integer
                  backups:
                    description: How many backups recover to the end of the archive; 0 if none does, absent if that is not known.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  earliestBackup:
                    description: The id of that backup in the store.
                    nullable: true
                    type: string
                  earliestLsn:
                    description: The same as a position, such as 0/3000060.
                    nullable: true
                    type: string
                  earliestTime:
                    description: 'The earliest time to restore to, RFC 3339: the end of the oldest backup with no gap behind it.'
                    format: date-time
                    nullable: true
                    type: string
                  gapCount:
                    description: How many there are.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  gaps:
                    description: WAL files that are missing behind a backup; of many, the first ones. The window begins after them.
                    items:
                      type: string
                    type: array
                  lastArchiveFailure:
                    description: The last error of archiving, also when it is over.
                    nullable: true
                    properties:
                      at:
                        description: When it was first seen, RFC 3339.
                        format: date-time
                        type: string
                      message:
                        description: What it says.
                        type: string
                    required:
                    - at
                    - message
                    type: object
                  latestLsn:
                    description: The latest position to restore to.
                    nullable: true
                    type: string
                  latestTime:
                    description: The latest time that the archive is known to reach, RFC 3339. It stands still while nothing is written.
                    format: date-time
                    nullable: true
                    type: string
                type: object
              changes:
                description: The planned change that runs now, and those that wait for it. Absent while none runs.
                nullable: true
                properties:
                  running:
                    description: '`Hibernation`, `Restore`, `VolumeChange`, `Rollout`, `Upgrade` or `Migration`.'
                    type: string
                  waiting:
                    description: The changes that wait for it. The condition `ChangesProceed` says until when.
                    items:
                      type: string
                    type: array
                required:
                - running
                type: object
              conditions:
                description: |-
                  Conditions; `kubectl wait --for=condition=Ready` uses them. `Ready`: all instances serve as the spec asks. `PrimaryAvailable`: writes
                  are possible, whatever the replicas do.
                items:
                  description: A condition in the standard form.
                  properties:
                    lastTransitionTime:
                      description: When `status` last changed, RFC 3339.
                      type: string
                    message:
                      description: One sentence for people.
                      type: string
                    observedGeneration:
                      description: The generation of the spec that this speaks of.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: One word for machines.
                      type: string
                    status:
                      description: '`True`, `False` or `Unknown`.'
                      type: string
                    type:
                      description: What the condition is about, in CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              earlierFailovers:
                description: Up to nine changes of the primary before `lastFailover`, newest first.
                items:
                  description: An earlier change of the primary.
                  properties:
                    at:
                      description: When it was decided, RFC 3339.
                      type: string
                    cause:
                      description: What happened to the old primary's pod.
                      nullable: true
                      type: string
                    divergentBytes:
                      description: How much WAL the old primary had that never became part of the cluster's history.
                      format: int64
                      nullable: true
                      type: integer
                    forced:
                      description: True if a user forced the promotion.
                      nullable: true
                      type: boolean
                    from:
                      description: The old primary's pod.
                      type: string
                    planned:
                      description: True for a switchover.
                      nullable: true
                      type: boolean
                    possibleLossBytes:
                      description: How much WAL may have been lost, as in `lastFailover`.
                      format: int64
                      nullable: true
                      type: integer
                    reason:
                      description: Why the old one was given up.
                      type: string
                    to:
                      description: The new primary's pod.
                      type: string
                    withoutWritesMs:
                      description: For how long no commit worked, in milliseconds.
                      format: int64
                      nullable: true
                      type: integer
                  required:
                  - at
                  - from
                  - reason
                  - to
                  type: object
                type: array
              earlierRestore:
                description: The last completed restore in place, while `restore` shows a later request.
                nullable: true
                properties:
                  backup:
                    description: The Backup that was made of the restored cluster.
                    nullable: true
                    type: string
                  backupId:
                    description: The backup that is restored.
                    nullable: true
                    type: string
                  completedAt:
                    description: When the restored primary served, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  id:
                    description: '`spec.restore.id`.'
                    type: string
                  lastTransaction:
                    description: The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
                    nullable: true
                    type: string
                  lsn:
                    description: The position that recovery reached, such as 0/3000060.
                    nullable: true
                    type: string
                  message:
                    description: What is waited for, or why it is refused.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Checking` (the cluster serves), `Refused` (it can't be done; the cluster serves), `Stopping`, `Restoring`, `Completed`, or
                      `Ignored` (the id is from before the cluster was made).
                    type: string
                  pod:
                    description: The pod that restores, and is the primary then.
                    nullable: true
                    type: string
                  startedAt:
                    description: When the primary was asked to stop, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  timeline:
                    description: The timeline that began with it.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                required:
                - id
                - phase
                type: object
              effective:
                description: The values in effect where the spec says nothing.
                nullable: true
                properties:
                  deletionPolicy:
                    description: 'What holds if the cluster is deleted now: `Delete` as long as a volume would go with it. Absent: `Retain`.'
                    enum:
                    - Retain
                    - Delete
                    - Forbid
                    type: string
                  image:
                    description: The image that instances run.
                    type: string
                  objectStorePrefix:
                    description: Prefix of the keys in the object store; absent without a store.
                    nullable: true
                    type: string
                  replicaSource:
                    description: Which copy a new replica is built from.
                    enum:
                    - Auto
                    - Backup
                    - Instance
                    type: string
                  synchronousMode:
                    description: '`Off`, `Preferred` or `Required`.'
                    enum:
                    - 'Off'
                    - Preferred
                    - Required
                    type: string
                  synchronousReplicas:
                    description: How many replicas a commit waits for, or is to wait for where there are so many; 0 in mode `Off`.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                required:
                - image
                - replicaSource
                - synchronousMode
                - synchronousReplicas
                type: object
              election:
                description: Which instances have answered in a failover that is not decided yet.
                nullable: true
                properties:
                  answered:
                    description: The instances that have answered, the one furthest ahead first. One that still receives WAL has no `lsn`.
                    items:
                      description: A replica that stood for election.
                      properties:
                        lsn:
                          description: What it had received, such as 0/3000060.
                          nullable: true
                          type: string
                        pod:
                          description: The pod.
                          type: string
                        timeline:
                          description: Its timeline.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        why:
                          description: Why it was chosen or not.
                          type: string
                      required:
                      - pod
                      - why
                      type: object
                    type: array
                  missing:
                    description: The pods of the voters and of the old primary that have not.
                    items:
                      type: string
                    type: array
                type: object
              endpoint:
                description: Where clients connect for writing.
                nullable: true
                type: string
              hibernatedInstances:
                description: How many instances a hibernated cluster had.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
              instances:
                description: Instances that exist.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                type: integer
              lastBackup:
                description: The newest restorable backup.
                nullable: true
                properties:
                  completedAt:
                    description: When it was complete, RFC 3339.
                    format: date-time
                    type: string
                  name:
                    description: The Backup object.
                    type: string
                required:
                - completedAt
                - name
                type: object
              lastFailover:
                description: The last failover, and how it was decided.
                nullable: true
                properties:
                  at:
                    description: When it was decided, RFC 3339.
                    type: string
                  candidates:
                    description: Who stood, and what became of each.
                    items:
                      description: A replica that stood for election.
                      properties:
                        lsn:
                          description: What it had received, such as 0/3000060.
                          nullable: true
                          type: string
                        pod:
                          description: The pod.
                          type: string
                        timeline:
                          description: Its timeline.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        why:
                          description: Why it was chosen or not.
                          type: string
                      required:
                      - pod
                      - why
                      type: object
                    type: array
                  cause:
                    description: 'What happened to the old primary''s pod, where Kubernetes shows it: deleted, evicted, out of memory.'
                    nullable: true
                    type: string
                  detectMs:
                    description: From the first sign to the suspicion, in milliseconds.
                    format: int64
                    type: integer
                  divergentBytes:
                    description: WAL of the old primary that never became part of the cluster's history, as it reported when it came back.
                    format: int64
                    nullable: true
                    type: integer
                  forced:
                    description: 'True: somebody forced the promotion although too few voters had answered; what those hold may be lost.'
                    nullable: true
                    type: boolean
                  from:
                    description: The old primary's pod.
                    type: string
                  planned:
                    description: True for a switchover.
                    nullable: true
                    type: boolean
                  possibleLossBytes:
                    description: |-
                      While commits wait for nobody: about so much WAL of the old primary may be missing on the new one. An estimate of how far the
                      old one could come after its last report before it was fenced, at twice its fastest pace of the last minute;
                      `divergentBytes` tells the true figure once it is back. 0 only where nothing can be missing: a quorum proved it, or the old
                      primary had stopped and the new one has all of it.
                    format: int64
                    type: integer
                  promoteMs:
                    description: Until the new primary took writes.
                    format: int64
                    type: integer
                  reason:
                    description: Why the old one was given up.
                    type: string
                  routeMs:
                    description: Until `<cluster>-rw` led to it.
                    format: int64
                    type: integer
                  sealMs:
                    description: Until enough voters had sealed.
                    format: int64
                    type: integer
                  term:
                    description: The term that the new primary began.
                    format: int64
                    minimum: 0.0
                    type: integer
                  to:
                    description: The new primary's pod.
                    type: string
                  withoutWritesMs:
                    description: From the last sign that commits worked until they worked again, in milliseconds. Absent until then.
                    format: int64
                    nullable: true
                    type: integer
                required:
                - at
                - candidates
                - detectMs
                - from
                - possibleLossBytes
                - promoteMs
                - reason
                - routeMs
                - sealMs
                - term
                - to
                type: object
              members:
                description: One entry an instance.
                items:
                  description: An instance.
                  properties:
                    divergent:
                      description: WAL that it had as an earlier primary and that never became part of the cluster's history.
                      nullable: true
                      properties:
                        bytes:
                          description: How much that is, in bytes.
                          format: int64
                          type: integer
                        error:
                          description: Why it could not be kept.
                          nullable: true
                          type: string
                        fromLsn:
                          description: Where the history parted, such as 0/3000060.
                          type: string
                        keptAt:
                          description: The object store's prefix under which it is kept; absent if it is not kept.
                          nullable: true
                          type: string
                        timeline:
                          description: The timeline that was left.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        toLsn:
                          description: Where the WAL ended.
                          type: string
                      required:
                      - bytes
                      - fromLsn
                      - timeline
                      - toLsn
                      type: object
                    member:
                      description: The data directory's identity.
                      nullable: true
                      type: string
                    message:
                      description: What it waits for or what failed.
                      nullable: true
                      type: string
                    node:
                      description: The node.
                      nullable: true
                      type: string
                    phase:
                      description: What it does.
                      type: string
                    pod:
                      description: The pod.
                      type: string
                    progress:
                      description: How far a copy, a restore or the replay of WAL is. Renewed at most every five seconds.
                      nullable: true
                      properties:
                        at:
                          description: When this was measured, RFC 3339.
                          format: date-time
                          type: string
                        bytesDone:
                          description: Bytes copied.
                          format: int64
                          nullable: true
                          type: integer
                        percent:
                          description: The same in percent of the estimated size; absent once the copy has outgrown the estimate.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        replayedLsn:
                          description: Up to where WAL is replayed, such as 0/3000060.
                          nullable: true
                          type: string
                        secondsLeft:
                          description: The copy's remaining time at its recent pace.
                          format: int64
                          nullable: true
                          type: integer
                      required:
                      - at
                      type: object
                    role:
                      description: '`primary`, `replica` or `unknown`.'
                      type: string
                    source:
                      description: How its data directory was made, and why so; absent if it has always been there.
                      nullable: true
                      properties:
                        copyBytes:
                          description: Size of the copy in bytes.
                          format: int64
                          nullable: true
                          type: integer
                        differences:
                          description: 'Where the cluster was made of data from elsewhere: what is other than there, and what helps.'
                          items:
                            type: string
                          type: array
                        from:
                          description: The backup's id or the pod.
                          type: string
                        reason:
                          description: The decision in one sentence, with its numbers.
                          type: string
                        source:
                          description: '`backup`, `instance`, `rewind`, `upgrade`, `initdb`, `recovery` or `import`.'
                          type: string
                        tookMs:
                          description: How long it took, in milliseconds.
                          format: int64
                          nullable: true
                          type: integer
                        walBytes:
                          description: WAL replayed after the copy, in bytes.
                          format: int64
                          nullable: true
                          type: integer
                      required:
                      - from
                      - reason
                      - source
                      type: object
                    timeline:
                      description: Its timeline.
                      format: int64
                      maximum: 4294967295.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    volume:
                      description: The file system of its volume.
                      nullable: true
                      properties:
                        sizeBytes:
                          description: Its size in bytes.
                          format: int64
                          type: integer
                        usedPercent:
                          description: The part that PostgreSQL can no longer write to, in percent.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                      required:
                      - sizeBytes
                      - usedPercent
                      type: object
                    voter:
                      description: It takes part in quorums.
                      type: boolean
                    vouchesForTerm:
                      description: It promises not to take part in a failover against the primary of this term, which can't reach the API server.
                      format: int64
                      minimum: 0.0
                      nullable: true
                      type: integer
                    walVolume:
                      description: That of its volume for WAL.
                      nullable: true
                      properties:
                        sizeBytes:
                          description: Its size in bytes.
                          format: int64
                          type: integer
                        usedPercent:
                          description: The part that PostgreSQL can no longer write to, in percent.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                      required:
                      - sizeBytes
                      - usedPercent
                      type: object
                  required:
                  - phase
                  - pod
                  - role
                  type: object
                type: array
              migration:
                description: What `spec.migration` has come to.
                nullable: true
                properties:
                  cluster:
                    description: The PostgresCluster that databases came from, whose clients come here.
                    nullable: true
                    type: string
                  connectionSecret:
                    description: The Secret that says how the other server is reached.
                    nullable: true
                    type: string
                  differences:
                    description: 'What applications would find different here: settings, rights and data that did not come along. Read it before the writes move.'
                    items:
                      type: string
                    type: array
                  message:
                    description: What is waited for, or what is in the way.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Pending`, `Refused` (nothing was changed, or it waits for somebody), `Copying`, `Following` (this cluster has all and takes no writes), `Leading` (writes
                      come here), `Completed` (accepted: writes go on here, and the other server follows no more), or `Cancelled` (writes go on there, and this cluster keeps
                      a copy).
                    type: string
                required:
                - phase
                type: object
              observedGeneration:
                description: The generation of the spec that this status speaks of.
                format: int64
                nullable: true
                type: integer
              operator:
                description: The operator that wrote this status.
                nullable: true
                properties:
                  lease:
                    description: The Lease that it renews while it runs, as `namespace/name`.
                    nullable: true
                    type: string
                  version:
                    description: Its version.
                    type: string
                required:
                - version
                type: object
              primary:
                description: The pod of the primary.
                nullable: true
                type: string
              readyInstances:
                description: Ready and wanted, such as `3/3`.
                nullable: true
                type: string
              recovery:
                description: What `spec.bootstrap.recovery` came to.
                nullable: true
                properties:
                  completedAt:
                    description: When the cluster served, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  from:
                    description: The backup's id, or the key of the archive that was imported.
                    type: string
                  lastTransaction:
                    description: The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
                    nullable: true
                    type: string
                  lsn:
                    description: The position that was reached, such as 0/3000060.
                    nullable: true
                    type: string
                  timeline:
                    description: The timeline that began with it.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                required:
                - from
                type: object
              requests:
                description: For each annotation, the last request that was refused; for `pgherd.dev/rebuild` also one that was accepted.
                items:
                  description: The answer to a request by annotation.
                  properties:
                    annotation:
                      description: The annotation, such as `pgherd.dev/rebuild`.
                      type: string
                    at:
                      description: When it was answered, RFC 3339.
                      format: date-time
                      type: string
                    message:
                      description: What is done, or why not.
                      type: string
                    phase:
                      description: '`Accepted` or `Refused`.'
                      type: string
                    value:
                      description: Its value.
                      type: string
                  required:
                  - annotation
                  - at
                  - message
                  - phase
                  - value
                  type: object
                type: array
              restore:
                description: The last restore in place that was asked for, and what became of it.
                nullable: true
                properties:
                  backup:
                    description: The Backup that was made of the restored cluster.
                    nullable: true
                    type: string
                  backupId:
                    description: The backup that is restored.
                    nullable: true
                    type: string
                  completedAt:
                    description: When the restored primary served, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  id:
                    description: '`spec.restore.id`.'
                    type: string
                  lastTransaction:
                    description: The commit time of the last transaction that was replayed, as PostgreSQL says it; absent where it replayed none.
                    nullable: true
                    type: string
                  lsn:
                    description: The position that recovery reached, such as 0/3000060.
                    nullable: true
                    type: string
                  message:
                    description: What is waited for, or why it is refused.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Checking` (the cluster serves), `Refused` (it can't be done; the cluster serves), `Stopping`, `Restoring`, `Completed`, or
                      `Ignored` (the id is from before the cluster was made).
                    type: string
                  pod:
                    description: The pod that restores, and is the primary then.
                    nullable: true
                    type: string
                  startedAt:
                    description: When the primary was asked to stop, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  timeline:
                    description: The timeline that began with it.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                required:
                - id
                - phase
                type: object
              rollout:
                description: How far the last change has come that needs instances to restart.
                nullable: true
                properties:
                  generation:
                    description: The generation of the spec that it brings.
                    format: int64
                    type: integer
                  message:
                    description: What is next, what is waited for, or why it stopped.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Running`, `Pending` (it waits for a window, or for somebody), `Stopped` (it made no progress; what the instances ran with before is put back), or
                      `Completed`.
                    type: string
                  refused:
                    description: 'The same fields as they were when a rollout stopped: they are not tried again before one of them changes.'
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  restartedAt:
                    description: The last restart that was asked for by the annotation `pgherd.dev/restart`, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  startedAt:
                    description: When the first instance restarted for it, RFC 3339; absent before and afterwards.
                    format: date-time
                    nullable: true
                    type: string
                  worked:
                    description: The fields of the spec that need a restart, as all instances ran with them after the last rollout that was completed.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  workedImage:
                    description: The PostgreSQL image of that time.
                    nullable: true
                    type: string
                required:
                - generation
                - phase
                type: object
              selector:
                description: Label selector of the instances, for the scale subresource.
                nullable: true
                type: string
              switchover:
                description: The last planned change of the primary that was asked for, or became necessary, and what became of it.
                nullable: true
                properties:
                  at:
                    description: When it reached this phase, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  message:
                    description: What is waited for, or why it was not done.
                    nullable: true
                    type: string
                  phase:
                    description: '`Waiting`, `Running`, `Refused`, `Withdrawn` or `Completed`.'
                    type: string
                  reason:
                    description: 'Why: somebody asked, a node is being drained, or the cluster is scaled down.'
                    type: string
                  target:
                    description: The pod that is to take over; absent for whoever is best.
                    nullable: true
                    type: string
                required:
                - phase
                - reason
                type: object
              synchronous:
                description: What commits wait for now.
                nullable: true
                properties:
                  cancelledWaits:
                    description: Commits that were acknowledged although their wait was cancelled, since the primary started; they may be lost.
                    format: int64
                    nullable: true
                    type: integer
                  effective:
                    description: How many replicas an acknowledged commit is on now, at least.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  exempt:
                    description: |-
                      Roles and databases whose own `synchronous_commit` waits for no replica's disk: what they commit may be lost in a failover,
                      whatever the mode. The first ten; only where commits are to wait.
                    items:
                      type: string
                    type: array
                  mode:
                    description: '`Off`, `Preferred` or `Required`.'
                    enum:
                    - 'Off'
                    - Preferred
                    - Required
                    type: string
                  replicas:
                    description: How many replicas are asked for; 0 in mode `Off`.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                required:
                - effective
                - mode
                - replicas
                type: object
              systemId:
                description: The database system identifier.
                nullable: true
                type: string
              term:
                description: 'The term: how often a primary was chosen.'
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              timeline:
                description: The timeline that is written.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                nullable: true
                type: integer
              upgrade:
                description: The last major upgrade that was asked for, and what became of it.
                nullable: true
                properties:
                  backup:
                    description: The first Backup of the upgraded data.
                    nullable: true
                    type: string
                  completedAt:
                    description: When it served again, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  from:
                    description: The one of before.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  generation:
                    description: The generation of the spec that asked for it.
                    format: int64
                    type: integer
                  image:
                    description: The image of that version.
                    nullable: true
                    type: string
                  kept:
                    description: 'The pod that keeps the data of before until the annotation `pgherd.dev/upgrade: accept`. Until then `spec.version` can be set back.'
                    nullable: true
                    type: string
                  message:
                    description: What is waited for, what is in the way, or what a completed upgrade left to do.
                    nullable: true
                    type: string
                  phase:
                    description: |-
                      `Pending`, `Checking` or `Refused` (the cluster serves with the version that it has), `Stopping`, `Upgrading`, `Starting`, `Completed`, `Failed` (the
                      cluster serves with the version that it had; the annotation `pgherd.dev/upgrade: retry` tries again), or `Cancelled` (the spec no longer asks for it).
                    type: string
                  startedAt:
                    description: When the primary was asked to stop, RFC 3339.
                    format: date-time
                    nullable: true
                    type: string
                  version:
                    description: The major version of PostgreSQL.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                required:
                - phase
                - version
                type: object
              version:
                description: PostgreSQL's version as the server says it.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: PostgresCluster
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must be 1 to 40 characters of a-z, 0-9 and ''-'', beginning with a letter: pods and Services are named after it'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
        - message: 'bootstrap cannot be changed or added once the cluster has its database: leave it out, or make a new cluster'
          rule: '!has(self.spec.bootstrap) || !has(oldSelf.status) || !has(oldSelf.status.systemId) || (has(oldSelf.spec.bootstrap) && self.spec.bootstrap == oldSelf.spec.bootstrap)'
        - message: 'migration.from cannot be changed once databases have begun to come over: remove migration first'
          rule: '!has(self.spec.migration) || !has(oldSelf.spec.migration) || self.spec.migration.from == oldSelf.spec.migration.from || !has(oldSelf.status) || !has(oldSelf.status.migration) || !(oldSelf.status.migration.phase in [''Copying'', ''Following'', ''Leading''])'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.instances
        statusReplicasPath: .status.instances
      status: {}
