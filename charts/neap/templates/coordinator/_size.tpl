{{/* The environment variables for the values below size. */}}
{{- define "neap.size.env" -}}
- name: NEAP_SIZE
  value: {{ .enabled | default false | quote }}
{{- if .enabled }}
{{- range $name, $value := omit . "enabled" "prometheus" }}
- name: NEAP_SIZE_{{ snakecase $name | upper }}
  {{- /* Unlike quote, toJson writes large numbers without an exponent. */}}
  value: {{ toJson $value | trimAll "\"" | quote }}
{{- end }}
{{- with .prometheus.url }}
- name: NEAP_SIZE_PROMETHEUS_URL
  value: {{ quote . }}
{{- end }}
{{- with .prometheus.matchers }}
- name: NEAP_SIZE_PROMETHEUS_MATCHERS
  value: {{ quote . }}
{{- end }}
{{- if .prometheus.secretName }}
- name: NEAP_SIZE_PROMETHEUS_CREDENTIALS
  value: /var/run/neap-prometheus
{{- end }}
{{- end }}
{{- end }}
