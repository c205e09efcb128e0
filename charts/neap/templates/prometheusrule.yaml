{{- include "neap.defaults" . -}}
{{- if .Values.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: neap
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: neap
    app.kubernetes.io/instance: {{ .Release.Name }}
    {{- include "neap.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- include "neap.annotations" . }}
spec:
  {{- $alerts := .Files.Get "files/alerts.yaml" | fromYaml }}
  {{- range $group := $alerts.groups }}
  {{- $rules := list }}
  {{- range .rules }}
  {{- if and .alert $.Values.prometheusRule.runbookUrl }}
  {{- $_ := set .annotations "runbook_url" (printf "%s#%s" $.Values.prometheusRule.runbookUrl (lower .alert)) }}
  {{- end }}
  {{- if or $.Values.agent.enabled (ne (get . "alert") "NeapAgentsMissing") }}
  {{- $rules = append $rules . }}
  {{- end }}
  {{- end }}
  {{- $_ := set $group "rules" $rules }}
  {{- end }}
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
