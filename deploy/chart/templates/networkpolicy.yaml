{{- include "sentineld.normalizeValues" . }}
{{- if .Values.networkPolicy.enabled }}
{{- $labels := include "sentineld.labels" (list .) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sentineld.fullname" . }}-sentineld
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  podSelector: {matchLabels: {{ $labels }}}
  policyTypes: [Ingress]
  ingress:
  - from: [{podSelector: {matchLabels: {{ $labels }}}}]
  {{- if include "sentineld.sharedNodes" . }}
  - from: [{podSelector: {matchLabels: {{ include "sentineld.nodesSelector" . }}}}]
    ports: [{port: 6379}]
  {{- end }}
  {{- with .Values.networkPolicy.from }}
  - from: {{ toJson . }}
    ports: [{port: 6379}, {port: master}, {port: replicas}, {port: 26379}, {port: 26479}, {port: 26679}{{ if $.Values.metrics.enabled }}, {port: 9121}{{ end }}{{ range $.Values.networkPolicy.extraPorts }}, {{ toJson . }}{{ end }}]
  {{- end }}
{{- end }}
