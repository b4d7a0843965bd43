{{- include "sentineld.normalizeValues" . }}
{{- $labels := merge (include "sentineld.labels" (list .) | fromYaml) .Values.monitoring.labels | toJson }}
{{- if and .Values.monitoring.enabled .Values.nodes.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "sentineld.fullname" . }}-sentineld
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  selector: {matchLabels: {{ include "sentineld.labels" (list . "nodes") }}}
  endpoints:
  - port: http
    relabelings:
    # The alerts identify a cluster by job and a node by instance, so instance must not be the pod's IP address.
    - {targetLabel: job, replacement: {{ .Release.Namespace }}/{{ include "sentineld.fullname" . }}}
    - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
    {{- with .Values.tlsSecret }}
    scheme: https
    tlsConfig:
      ca: {secret: {name: {{ . }}, key: ca.crt}}
      serverName: {{ include "sentineld.fullname" $ }}-sentinel.{{ include "sentineld.domain" $ }}
    {{- end }}
{{- end }}
{{- if and .Values.redis.enabled .Values.metrics.serviceMonitor.enabled .Values.metrics.enabled }}
{{- $monitor := .Values.metrics.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "sentineld.fullname" . }}-redis
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (include "sentineld.labels" (list .) | fromYaml) ($monitor.labels | default dict) .Values.monitoring.labels | toJson }}
spec:
  selector: {matchLabels: {{ include "sentineld.labels" (list . "redis") }}}
  endpoints:
  - port: metrics
    {{- with $monitor.interval }}
    interval: {{ . }}
    {{- end }}
    relabelings: [{targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}]
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "sentineld.fullname" . }}-sentineld
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec: {{- .Files.Get "rules.yml" | nindent 2 }}
{{- end }}
