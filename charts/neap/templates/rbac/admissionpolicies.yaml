{{- /* RBAC cannot limit a patch to certain fields, and whoever may patch a pod may replace its image. */}}
{{- $allowed := dict }}
{{- if .Values.capacity.deletionCost }}
{{- $_ := set $allowed "pods" (dict "labels" list "annotations" (list "controller.kubernetes.io/pod-deletion-cost")) }}
{{- end }}
{{- if .Values.capacity.protectNodes }}
{{- $annotations := list "cluster-autoscaler.kubernetes.io/scale-down-disabled" "karpenter.sh/do-not-disrupt" }}
{{- $_ := set $allowed "nodes" (dict "labels" (list "neap.dev/protected") "annotations" $annotations) }}
{{- end }}
{{- range $resource, $maps := $allowed }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: neap-coordinator-{{ $resource }}
  labels:
    app.kubernetes.io/name: neap-coordinator
    app.kubernetes.io/instance: {{ $.Release.Name }}
    {{- include "neap.labels" $ | nindent 4 }}
  {{- include "neap.annotations" $ }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [{{ $resource }}]
  matchConditions:
    - name: by-a-coordinator
      expression: request.userInfo.username == "system:serviceaccount:{{ $.Release.Namespace }}:{{ $.Values.coordinator.serviceAccount.name }}"
    {{- if eq $resource "pods" }}
    # The Role neap-coordinator allows these patches in any case.
    - name: not-of-a-coordinator
      expression: request.namespace != "{{ $.Release.Namespace }}" || !request.name.matches("^neap-coordinator-[0-6]$")
    {{- end }}
  validations:
    {{- range list "?spec" "metadata.?finalizers" "metadata.?ownerReferences" "metadata.?generateName" }}
    - expression: object.{{ . }} == oldObject.{{ . }}
      message: Neap may not change {{ replace "?" "" . }} of {{ $resource }}
    {{- end }}
    {{- range $map, $keys := $maps }}
    - expression: >-
        [object, oldObject].all(version, version.metadata.?{{ $map }}.orValue({}).all(key,
        key in {{ toJson $keys }} ||
        object.metadata.?{{ $map }}[?key] == oldObject.metadata.?{{ $map }}[?key]))
      message: Neap may not change {{ $map }} of {{ $resource }}{{ with $keys }}, except {{ join " and " . }}{{ end }}
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: neap-coordinator-{{ $resource }}
  labels:
    app.kubernetes.io/name: neap-coordinator
    app.kubernetes.io/instance: {{ $.Release.Name }}
    {{- include "neap.labels" $ | nindent 4 }}
  {{- include "neap.annotations" $ }}
spec:
  policyName: neap-coordinator-{{ $resource }}
  validationActions: [Deny]
{{- end }}
