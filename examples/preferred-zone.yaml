# One instance in each of three zones, with the primary in the application's zone. Replace eu-central-1a by that zone.
# After a failover, the primary returns there by a switchover, at night.
apiVersion: pgherd.dev/v1alpha1
kind: PostgresCluster
metadata:
  name: shop
spec:
  version: 17
  instances: 3
  synchronous:
    mode: Required
  storage:
    size: 10Gi
  topologySpreadConstraints:    # the preference places no pod, so this puts an instance into the preferred zone
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
  primary:
    preferredNodeSelector:
      topology.kubernetes.io/zone: eu-central-1a
    returnAfter: 10m
  updates:
    windows:                    # without windows, the primary returns at any time
    - {schedule: "0 2 * * *", duration: 2h, timeZone: Europe/Berlin}
