{{- if .Values.networkPolicy.enabled }}
# Limits incoming connections only, because event sources can be anywhere.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "neap.coordinator" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "neap.coordinator.selector" . | nindent 4 }}
    {{- include "neap.labels" . | nindent 4 }}
  {{- include "neap.annotations" . }}
spec:
  podSelector:
    matchLabels:
      {{- include "neap.coordinator.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "neap.agent.selector" . | nindent 14 }}
        {{- if .Values.interceptor.enabled }}
        - podSelector:
            matchLabels:
              {{- include "neap.interceptor.selector" . | nindent 14 }}
        {{- end }}
      ports:
        - port: nodes
    - from:
        - podSelector:
            matchLabels:
              {{- include "neap.coordinator.selector" . | nindent 14 }}
      ports:
        - port: peers
        - port: nodes
    - ports:
        - port: http
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- if .Values.webhook.enabled }}
    # API servers are not pods, so they cannot be selected.
    - ports:
        - port: webhook
    {{- end }}
    {{- if .Values.resourceMetrics.enabled }}
    - ports:
        - port: metrics-api
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "neap.agent" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "neap.agent.selector" . | nindent 4 }}
    {{- include "neap.labels" . | nindent 4 }}
  {{- include "neap.annotations" . }}
spec:
  podSelector:
    matchLabels:
      {{- include "neap.agent.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: http
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- if .Values.interceptor.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "neap.interceptor" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "neap.interceptor.selector" . | nindent 4 }}
    {{- include "neap.labels" . | nindent 4 }}
  {{- include "neap.annotations" . }}
spec:
  podSelector:
    matchLabels:
      {{- include "neap.interceptor.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: proxy
        - port: proxy-tls
    - ports:
        - port: admin
        - port: metrics
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
