# Values of kedacore/keda, and what to do instead. values.schema.json admits them, so that the chart can show this text.
additionalAnnotations: use commonAnnotations
additionalLabels: use commonLabels
affinity: use coordinator.affinity
asciiArt: remove it
certificates: Neap renews its own; for cert-manager use coordinator.tls.secretName, for CAs of event sources coordinator.extraCaBundle
crds.additionalAnnotations: use kubectl annotate; Helm installs the CRDs as they are
customManagedBy: remove it; the label is always Helm
enableServiceLinks: remove it; Neap reads no variables of Services
env: use coordinator.extraEnv
extraArgs: use coordinator.extraEnv; each flag has a variable
grpcTLSCertsSecret: use coordinator.extraVolumes, or a TriggerAuthentication
hashiCorpVaultTLS: use coordinator.extraCaBundle
hostAliases: use coordinator.hostAliases
http.idleConnTimeout: remove it; it is 90 s, unless http.keepAlive.enabled is false
http.maxIdleConns: remove it; Neap keeps four idle connections per host
http.maxIdleConnsPerHost: remove it; Neap keeps four idle connections per host
http.tlsCipherList: use http.minTlsVersion; Neap has only AEAD ciphers with forward secrecy
image.keda: use coordinator.image
image.metricsApiServer: remove it; Neap needs no metrics adapter
image.webhooks: remove it; the coordinators serve the webhook
imagePullSecrets: use image.pullSecrets
logging: use logLevel and logFormat
metricsServer: remove it; only HPAs of your own need externalMetrics.enabled
networkPolicy.cilium: use extraObjects
networkPolicy.flavor: remove it; the policies are those of Kubernetes
networkPolicy.kubernetes: use networkPolicy.metricsFrom and networkPolicy.egress
nodeSelector: use coordinator.nodeSelector
opentelemetry: use otlp.endpoint
operator: use coordinator, with replicas, affinity, dnsConfig, extraContainers, extraInitContainers, livenessProbe and readinessProbe
permissions: use rbac.secrets and rbac.secretNamespaces
podAnnotations: use coordinator.podAnnotations
podDisruptionBudget: remove it; the chart has one that keeps a majority of the coordinators
podLabels: use coordinator.podLabels
podSecurityContext: use coordinator.podSecurityContext, or assignedUsers on OpenShift
priorityClassName: use coordinator.priorityClassName
profiling: remove it; Neap has no pprof port
prometheus: use podMonitor, prometheusRule and dashboard
rbac.aggregateToDefaultRoles: add such ClusterRoles to extraObjects
rbac.controlPlaneServiceAccountsNamespace: remove it; it belongs to the metrics adapter
rbac.enabledCustomScaledRefKinds: use rbac.scaleKinds
rbac.scaledRefKinds: use rbac.scaleKinds
resources: use coordinator.resources
securityContext: use coordinator.securityContext
service: remove it; it belongs to the metrics adapter
serviceAccount: use coordinator.serviceAccount
tolerations: use coordinator.tolerations
topologySpreadConstraints: use coordinator.topologySpreadConstraints
upgradeStrategy: remove it; coordinators are replaced one at a time
volumes: use coordinator.extraVolumes and coordinator.extraVolumeMounts
watchLabelSelector: one Neap serves 10,000 ScaledObjects, so it has no shards; to serve a part of the cluster, use watchNamespaces
watchLabelSelectorForTriggerauth: use watchNamespaces
watchNamespace: use watchNamespaces, which is a list
webhooks: use webhook.enabled, coordinator.ports.webhook and coordinator.hostNetwork; the coordinators serve it
