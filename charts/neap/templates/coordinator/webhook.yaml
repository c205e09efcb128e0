{{- include "neap.defaults" . -}}
{{- if .Values.webhook.enabled }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: neap-admission
  labels:
    {{- include "neap.coordinator.selector" . | nindent 4 }}
    {{- include "neap.labels" . | nindent 4 }}
  annotations:
    {{- /* AKS would rewrite the namespaceSelector, and a later server-side apply would conflict with that. */}}
    {{- merge (dict "admissions.enforcer/disabled" "true") .Values.commonAnnotations | toYaml | nindent 4 }}
webhooks:
  - name: validate.neap.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    # The coordinators apply the same rules before they scale.
    failurePolicy: Ignore
    timeoutSeconds: 5
    # The coordinators set caBundle.
    clientConfig:
      service:
        name: {{ include "neap.coordinator" . }}
        namespace: {{ .Release.Namespace }}
        path: /validate
    rules:
      - apiGroups: [keda.sh]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [scaledobjects, scaledjobs, triggerauthentications, clustertriggerauthentications]
      - apiGroups: [eventing.keda.sh]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [cloudeventsources, clustercloudeventsources]
      - apiGroups: [autoscaling]
        apiVersions: [v2]
        operations: [CREATE, UPDATE]
        resources: [horizontalpodautoscalers]
      # Without interceptors, a route only gets a warning.
      - apiGroups: [http.keda.sh]
        apiVersions: [v1alpha1, v1beta1]
        operations: [CREATE, UPDATE]
        resources: [httpscaledobjects, interceptorroutes]
    matchConditions:
      - name: not-by-a-coordinator
        expression: request.userInfo.username != "system:serviceaccount:{{ .Release.Namespace }}:{{ .Values.coordinator.serviceAccount.name }}"
      # Other HPAs, and a handback, must not wait for coordinators that are down.
      - name: only-adopted-hpas
        expression: >-
          request.resource.group != "autoscaling"
          || (has(object.metadata.annotations) && "neap.dev/adopt" in object.metadata.annotations)
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ toJson . }}
    {{- end }}
{{- end }}
