{{/* (list ROOT COMPONENT SUFFIX [ANNOTATIONS]): the start of a Service. The caller extends its spec. */}}
{{- define "sentineld.service" }}
{{- $root := first . }}{{ $suffix := index . 2 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sentineld.fullname" $root }}-{{ $suffix }}
  namespace: {{ quote $root.Release.Namespace }}
  labels: {{ include "sentineld.labels" (list $root $suffix) }}
  {{- with slice . 3 | first }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector: {{ include "sentineld.labels" (slice . 0 2) }}
{{- end }}
{{- if .Values.redis.enabled }}
{{- include "sentineld.service" (list . "redis" "redis") }}
  clusterIP: None
  publishNotReadyAddresses: true # a pod needs its DNS name to become ready
  ports:
  - {name: redis, port: 6379}
  {{- if (.Values.metrics).enabled }}
  - {name: metrics, port: 9121}
  {{- end }}
{{- end }}
{{- if .Values.nodes.enabled }}
{{- include "sentineld.service" (list . "nodes" "nodes") }}
  clusterIP: None
  publishNotReadyAddresses: true
  ports: [{name: sentinel, port: 26379}, {name: grpc, port: 26479}, {name: raft, port: 26579}, {name: http, port: 26679}]
{{- include "sentineld.service" (list . "nodes" "sentinel") }}
  ports: [{name: sentinel, port: 26379}, {name: grpc, port: 26479}, {name: http, port: 26679}]
{{- range $proxy, $service := dict "master" (.Values.service | default dict) "replicas" (.Values.replicasService | default dict) }}
{{- include "sentineld.service" (list $ "nodes" $proxy $service.annotations) }}
  {{- /* The default is omitted, so that an upgrade keeps a type that was set with kubectl. */}}
  {{- if ne ($service.type | default "ClusterIP") "ClusterIP" }}
  type: {{ $service.type }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  ports: [{name: redis, port: 6379, targetPort: {{ $proxy }}{{ with $service.nodePort }}, nodePort: {{ . }}{{ end }}}]
{{- end }}
{{- end }}
