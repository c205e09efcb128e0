{{/* Takes coordinator.resources. Values may set only a limit, and the API server refuses a request above it. So the
default request gives way to a lower limit. */}}
{{- define "neap.coordinator.resources" -}}
{{- $resources := . | default dict | deepCopy -}}
{{- $limit := ($resources.limits).memory -}}
{{- if and $limit (eq (toString ($resources.requests).memory) "128Mi") -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString $limit) -}}
{{- $factors := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 -}}
{{- $bytes := mulf (toString $limit | trimSuffix $unit) (get $factors $unit | default 1e12) -}}
{{- if lt $bytes 134217728.0 -}}
{{- $_ := set $resources.requests "memory" $limit -}}
{{- end -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end }}
