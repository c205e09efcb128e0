# Values for production; docs/operate/production.md explains how to use them. They need nodes in three zones (the label
# topology.kubernetes.io/zone), a default StorageClass and the Prometheus operator.
#
# The CPU and memory of the coordinators depend on the cluster, so they come from "neap doctor -o values".

coordinator:
  podAntiAffinity: required
  # An upgrade alone cannot turn this on; see docs/operate/upgrade.md.
  persistence:
    enabled: true
  # A volume usually keeps its pod in the first zone for good, so a preference is not enough.
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      # If two volumes shared a zone, one of their pods could never start again once a third zone has a node.
      minDomains: 3
      whenUnsatisfiable: DoNotSchedule
      nodeTaintsPolicy: Honor
      labelSelector:
        matchLabels:
          app.kubernetes.io/name: neap-coordinator

# These apply once you set interceptor.enabled.
interceptor:
  replicas: 3
  resources:
    requests:
      cpu: 200m
      memory: 128Mi
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
      # The nodes of a failed zone are tainted. Its pods may then start in the other zones.
      nodeTaintsPolicy: Honor
      # Counts only pods of the same revision, or a rollout could leave a zone empty.
      matchLabelKeys: [pod-template-hash]
      labelSelector:
        matchLabels:
          app.kubernetes.io/name: neap-interceptor
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      matchLabelKeys: [pod-template-hash]
      labelSelector:
        matchLabels:
          app.kubernetes.io/name: neap-interceptor

podMonitor:
  enabled: true
prometheusRule:
  enabled: true
dashboard:
  enabled: true
