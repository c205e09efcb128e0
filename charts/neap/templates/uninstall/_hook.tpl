{{/* "true" unless the output is that of helm template. Only Helm with a cluster, and Argo CD, tell the chart which kinds there are. */}}
{{- define "neap.uninstall.hasCluster" -}}
{{- if .Capabilities.APIVersions.Has "batch/v1/Job" }}true{{ end -}}
{{- end }}

{{/* "true" if the hook is rendered. The output of helm template may go to kubectl apply, which would run the hook at once. */}}
{{- define "neap.uninstall.hasHook" -}}
{{- if and .Values.uninstall.cleanup .Values.rbac.create (include "neap.uninstall.hasCluster" .) }}true{{ end -}}
{{- end }}

{{- define "neap.uninstall.selector" -}}
app.kubernetes.io/name: neap-uninstall
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Labels and annotations of an object that an uninstall creates: (list $ weight outlasts). Helm deletes it when the hook
ends or times out, unless it outlasts the hook. Then neap cleanup deletes it. */}}
{{- define "neap.uninstall.metadata" -}}
{{- $root := index . 0 -}}
{{- $policy := index . 2 | ternary "before-hook-creation" "before-hook-creation,hook-succeeded" -}}
{{- $hook := dict "helm.sh/hook" "pre-delete" "helm.sh/hook-weight" (index . 1 | toString) "helm.sh/hook-delete-policy" $policy -}}
labels:
  {{- include "neap.uninstall.selector" $root | nindent 2 }}
  {{- include "neap.labels" $root | nindent 2 }}
annotations:
  {{- mustMergeOverwrite (dict) $root.Values.commonAnnotations $hook | toYaml | nindent 2 }}
{{- end }}

{{/* Labels and annotations of an ordinary object of the release. */}}
{{- define "neap.uninstall.lastingMetadata" -}}
labels:
  app.kubernetes.io/name: neap
  app.kubernetes.io/instance: {{ .Release.Name }}
  {{- include "neap.labels" . | nindent 2 }}
{{- with .Values.commonAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* A role of the hook and its binding: (list $ name namespace rules). Without a namespace, a ClusterRole.

The hook's own Role outlasts it, so that it can start the coordinators again after Helm has given up. The Roles in watched
namespaces belong to the release, because a namespace that is missing or refuses a hook would fail the uninstall. */}}
{{- define "neap.uninstall.role" -}}
{{- $root := index . 0 -}}
{{- $namespace := index . 2 -}}
{{- $kind := empty $namespace | ternary "ClusterRole" "Role" -}}
{{- $isOwn := eq (index . 1) "neap-uninstall" -}}
{{- $ofRole := include "neap.uninstall.metadata" (list $root 0 $isOwn) -}}
{{- /* A binding needs its role, or else the permission to bind. */ -}}
{{- $ofBinding := include "neap.uninstall.metadata" (list $root 1 $isOwn) -}}
{{- if and $namespace (not $isOwn) -}}
{{- $ofRole = include "neap.uninstall.lastingMetadata" $root -}}
{{- $ofBinding = $ofRole -}}
{{- end -}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ index . 1 }}
  {{- with $namespace }}
  namespace: {{ . }}
  {{- end }}
  {{- $ofRole | nindent 2 }}
rules:
  {{- index . 3 | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ index . 1 }}
  {{- with $namespace }}
  namespace: {{ . }}
  {{- end }}
  {{- $ofBinding | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ index . 1 }}
subjects:
  - kind: ServiceAccount
    name: neap-uninstall
    namespace: {{ $root.Release.Namespace }}
{{- end }}

{{/* The pod template of a Job of the hook: (list $ cleans). One that does not clean only shows that such a pod can start. */}}
{{- define "neap.uninstall.pod" -}}
{{- $cleans := index . 1 -}}
{{- with index . 0 -}}
metadata:
  {{- /* It needs only the API server, and a sidecar would keep the Job from ending. */}}
  labels:
    {{- $own := dict "app.kubernetes.io/part-of" "neap" "sidecar.istio.io/inject" "false" "istio.io/dataplane-mode" "none" }}
    {{- mustMergeOverwrite (dict) .Values.commonLabels $own (include "neap.uninstall.selector" . | fromYaml) | toYaml | nindent 4 }}
  annotations:
    {{- mustMergeOverwrite (dict) .Values.commonAnnotations (dict "linkerd.io/inject" "disabled") | toYaml | nindent 4 }}
spec:
  restartPolicy: Never
  {{- if $cleans }}
  serviceAccountName: neap-uninstall
  {{- else }}
  automountServiceAccountToken: false
  {{- end }}
  {{- with include "neap.pullSecrets" . }}
  {{- . | trim | nindent 2 }}
  {{- end }}
  enableServiceLinks: false
  securityContext:
    {{- include "neap.podSecurityContext" (list .Values.coordinator .Values.assignedUsers) | nindent 4 }}
  containers:
    - name: cleanup
      image: {{ include "neap.image" (list . .Values.uninstall.image) }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      {{- if $cleans }}
      args: [cleanup, --before-uninstall, --hook=neap-uninstall, --namespace={{ .Release.Namespace }}]
      {{- else }}
      args: [--version]
      {{- end }}
      terminationMessagePolicy: FallbackToLogsOnError
      resources:
        # It reads a part of what the coordinators keep in memory.
        {{- with (.Values.coordinator.resources).limits }}
        limits:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        requests: {cpu: 10m, memory: 32Mi}
      securityContext:
        {{- include "neap.securityContext" .Values.coordinator | nindent 8 }}
  {{- with .Values.coordinator.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  tolerations:
    # By default a pod stays on a lost node for 300 s. The first toleration that matches a taint decides.
    - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
    - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
    {{- with .Values.coordinator.tolerations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- $keysOfLostNode := list "" "node.kubernetes.io/not-ready" "node.kubernetes.io/unreachable" }}
  {{- $toleratesLostNode := false }}
  {{- range .Values.coordinator.tolerations }}
  {{- $toleratesLostNode = or $toleratesLostNode (and (has (.key | default "") $keysOfLostNode) (ne (.effect | default "") "NoExecute")) }}
  {{- end }}
  {{- /* The next pod could then be put on the lost node. Otherwise this is left out, because Autopilot demands more CPU for it. */}}
  {{- if $toleratesLostNode }}
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "neap.uninstall.selector" . | nindent 14 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The rules below are in docs/reference/rbac.md, and a test compares the two. */}}
{{- define "neap.uninstall.rules.own" -}}
- apiGroups: [batch]
  resources: [jobs]
  resourceNames: [neap-uninstall]
  verbs: [get]
- apiGroups: [apps]
  resources: [statefulsets]
  resourceNames: [neap-coordinator]
  verbs: [get]
- apiGroups: [apps]
  resources: [statefulsets/scale]
  resourceNames: [neap-coordinator]
  verbs: [patch]
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
{{- end }}

{{/* It may patch no workload, because that would let it run any code. */}}
{{- define "neap.uninstall.rules.served" -}}
- apiGroups: [keda.sh]
  resources: [scaledobjects]
  verbs: [list]
- apiGroups: [http.keda.sh]
  resources: [httpscaledobjects, interceptorroutes]
  verbs: [get, list]
- apiGroups: [apps]
  resources: [deployments, statefulsets]
  verbs: [get, list]
{{- range .Values.rbac.scaleKinds }}
- apiGroups: [{{ .apiGroup | quote }}]
  resources: [{{ printf "%s/scale" .resource | quote }}]
  verbs: [get, patch]
{{- end }}
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, patch, delete]
{{- if .Values.interceptor.enabled }}
- apiGroups: [""]
  resources: [services]
  verbs: [get, patch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, delete]
{{- end }}
{{- if .Values.scaledJobs.enabled }}
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, patch]
- apiGroups: [autoscaling.x-k8s.io]
  resources: [provisioningrequests]
  verbs: [get, delete]
{{- end }}
{{- if .Values.drains.enabled }}
- apiGroups: [""]
  resources: [pods]
  verbs: [list, patch]
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get]
{{- end }}
{{- if not .Values.watchNamespaces }}
- apiGroups: [keda.sh]
  resources: [scaledobjects, scaledjobs, triggerauthentications, clustertriggerauthentications]
  verbs: [get, list, patch]
- apiGroups: [eventing.keda.sh]
  resources: [cloudeventsources, clustercloudeventsources]
  verbs: [get, list, patch]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get]
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  resourceNames: [v1beta1.external.metrics.k8s.io]
  verbs: [get]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
{{- end }}
{{- end }}
