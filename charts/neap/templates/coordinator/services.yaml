{{- include "neap.defaults" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "neap.coordinator" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "neap.coordinator.selector" . | nindent 4 }}
    {{- include "neap.labels" . | nindent 4 }}
  {{- include "neap.annotations" . }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    {{- include "neap.coordinator.selector" . | nindent 4 }}
  ports:
    - name: nodes
      port: 9700
      targetPort: nodes
    - name: http
      port: 9702
      targetPort: http
    {{- if include "neap.metricsApis" . }}
    - name: metrics-api
      port: 9444
      targetPort: metrics-api
    {{- end }}
    {{- if .Values.webhook.enabled }}
    - name: webhook
      port: 443
      targetPort: webhook
    {{- end }}
---
# Gives each replica a DNS name, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "neap.peers" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "neap.coordinator.selector" . | nindent 4 }}
    {{- include "neap.labels" . | nindent 4 }}
  {{- include "neap.annotations" . }}
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    {{- include "neap.coordinator.selector" . | nindent 4 }}
  ports:
    - name: peers
      port: {{ .Values.coordinator.ports.peers }}
      targetPort: peers
    - name: nodes
      port: {{ .Values.coordinator.ports.nodes }}
      targetPort: nodes
