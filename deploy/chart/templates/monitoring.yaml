{{- $labels := merge (include "sentineld.labels" (list .) | fromYaml) .Values.monitoring.labels | toJson }}
{{- if and .Values.monitoring.enabled .Values.nodes.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}-sentineld
  labels: {{ $labels }}
spec:
  selector: {matchLabels: {{ include "sentineld.labels" (list . "nodes") }}}
  endpoints:
  - port: http
    relabelings:
    # The alerts tell clusters apart by job, and nodes by instance, which must outlive a pod's address.
    - {targetLabel: job, replacement: {{ .Release.Namespace }}/{{ .Release.Name }}}
    - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
    {{- with .Values.tlsSecret }}
    scheme: https
    tlsConfig:
      ca: {secret: {name: {{ . }}, key: ca.crt}}
      serverName: {{ $.Release.Name }}-sentinel.{{ include "sentineld.domain" $ }}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}-sentineld
  labels: {{ $labels }}
spec: {{- .Files.Get "rules.yml" | nindent 2 }}
{{- end }}
