{{- include "neap.defaults" . -}}
{{- /* A template, because an upgrade that sets size.vpa would install nothing from crds/. Only the real VPA has
checkpoints, so they tell its definitions from this one. Helm refuses to overwrite any other. */}}
{{- $ofRealVpa := .Capabilities.APIVersions.Has "autoscaling.k8s.io/v1/VerticalPodAutoscalerCheckpoint" }}
{{- if and .Values.size.vpa .Values.crds.install (not $ofRealVpa) }}
{{- $definition := .Files.Get "files/autoscaling.k8s.io_verticalpodautoscalers.yaml" | fromYaml }}
{{- $labels := dict "app.kubernetes.io/name" "neap" "app.kubernetes.io/instance" .Release.Name }}
{{- $_ := set $definition.metadata "labels" (include "neap.labels" . | fromYaml | merge $labels) }}
{{- $_ := merge $definition.metadata.annotations .Values.commonAnnotations }}
{{- toYaml $definition }}
{{- end }}
