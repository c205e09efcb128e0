{{/* Takes coordinator.resources. Values may set only a limit, and the API server refuses a request above it. So a
default request gives way to a lower limit. */}}
{{- define "neap.coordinator.resources" -}}
{{- $resources := . | default dict | deepCopy -}}
{{- range $name, $default := dict "cpu" "250m" "memory" "128Mi" -}}
{{- $limit := get ($resources.limits | default dict) $name -}}
{{- $request := get ($resources.requests | default dict) $name -}}
{{- if and $limit (eq (toString $request) $default) -}}
{{- if lt (include "neap.quantity" $limit | float64) (include "neap.quantity" $default | float64) -}}
{{- $_ := set $resources.requests $name $limit -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end }}

{{/* The number for a quantity such as 250m. All units above Gi count as T, which is above every default. */}}
{{- define "neap.quantity" -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- $factors := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 -}}
{{- mulf (toString . | trimSuffix $unit) (get $factors $unit | default 1e12) -}}
{{- end }}
