{{- include "neap.defaults" . -}}
{{- if include "neap.uninstall.hasHook" . }}
# Helm cannot pass over a hook whose pod never starts. This Job ends the wait early, and Helm's error has its name.
apiVersion: batch/v1
kind: Job
metadata:
  name: neap-uninstall-if-this-fails-add-no-hooks
  namespace: {{ .Release.Namespace }}
  {{- include "neap.uninstall.metadata" (list . -1 false) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 60
  ttlSecondsAfterFinished: 3600
  template:
    {{- include "neap.uninstall.pod" (list . false) | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: neap-uninstall
  namespace: {{ .Release.Namespace }}
  {{- include "neap.uninstall.metadata" (list . 0 true) | nindent 2 }}
{{ include "neap.uninstall.role" (list . "neap-uninstall" .Release.Namespace (include "neap.uninstall.rules.own" .)) }}
{{- range include "neap.servedNamespaces" . | fromJsonArray | default (list "") }}
{{ include "neap.uninstall.role" (list $ "neap-uninstall-served" . (include "neap.uninstall.rules.served" $)) }}
{{- end }}
{{- if .Values.networkPolicy.egress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: neap-uninstall
  namespace: {{ .Release.Namespace }}
  {{- include "neap.uninstall.metadata" (list . 0 true) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "neap.uninstall.selector" . | nindent 6 }}
  policyTypes: [Egress]
  # The rules of the coordinators have to allow the API server.
  {{- include "neap.egress" (list . (list .Values.coordinator.ports.http) .Values.networkPolicy.egress.coordinator) | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: neap-uninstall
  namespace: {{ .Release.Namespace }}
  {{- include "neap.uninstall.metadata" (list . 2 true) | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  # The second pod goes on, and the third only starts the coordinators again. A podFailurePolicy would keep a pod on a lost
  # node from being replaced.
  backoffLimit: 2
  # The hook gives up after 290 s by itself. If its node is lost just before, the next pod still has to run.
  activeDeadlineSeconds: 600
  # Its log names what it has skipped, and not every tool prints that.
  ttlSecondsAfterFinished: 3600
  template:
    {{- include "neap.uninstall.pod" (list . true) | nindent 4 }}
{{- end }}
