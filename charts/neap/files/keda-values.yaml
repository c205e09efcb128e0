# Values of kedacore/keda, and what to do instead. values.schema.json admits them, so that the chart can show this text.
additionalAnnotations: use commonAnnotations
additionalLabels: use commonLabels
affinity: use coordinator.affinity
certificates: Neap renews its own; for cert-manager use coordinator.tls.secretName, for authorities of event sources coordinator.extraCaBundle
clusterDomain: remove it; Neap uses names that end in .svc
env: use coordinator.extraEnv
extraArgs: use coordinator.extraEnv; each flag has a variable
grpcTLSCertsSecret: use coordinator.extraVolumes, or a TriggerAuthentication
hashiCorpVaultTLS: use coordinator.extraCaBundle
hostAliases: use coordinator.hostAliases
imagePullSecrets: use image.pullSecrets
logging: use logFormat, and NEAP_LOG in coordinator.extraEnv
metricsServer: remove it; Neap needs no metrics adapter
nodeSelector: use coordinator.nodeSelector
opentelemetry: use otlp.endpoint
operator: use coordinator, with replicas, affinity, dnsConfig, extraContainers, extraInitContainers, livenessProbe and readinessProbe
permissions: use rbac.secrets and rbac.secretNamespaces
podAnnotations: use coordinator.podAnnotations
podDisruptionBudget: remove it; the chart has one that keeps a majority of the coordinators
podLabels: use coordinator.podLabels
podSecurityContext: remove it; coordinators meet the Pod Security Standard restricted
priorityClassName: use coordinator.priorityClassName
profiling: remove it; Neap has no pprof port
prometheus: use podMonitor, prometheusRule and dashboard
resources: use coordinator.resources
securityContext: remove it; coordinators meet the Pod Security Standard restricted
service: remove it; it belongs to the metrics adapter
serviceAccount: use coordinator.serviceAccount
tolerations: use coordinator.tolerations
topologySpreadConstraints: use coordinator.topologySpreadConstraints
upgradeStrategy: remove it; coordinators are replaced one at a time
volumes: use coordinator.extraVolumes and coordinator.extraVolumeMounts
watchLabelSelector: one Neap serves 10,000 ScaledObjects, so it has no shards; to serve a part of the cluster, use watchNamespaces
watchLabelSelectorForTriggerauth: use watchNamespaces
watchNamespace: use watchNamespaces, which is a list
webhooks: use webhook.enabled; the coordinators serve it
