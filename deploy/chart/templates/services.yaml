{{- include "sentineld.normalizeValues" . }}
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
  selector: {{ eq (index . 1) "nodes" | ternary (include "sentineld.nodesSelector" $root) (include "sentineld.labels" (slice . 0 2)) }}
{{- end }}
{{- /* Fails if this release would take the proxy port of another group, whose data its Service would then expose. */}}
{{- define "sentineld.checkProxyPort" }}
{{- $port := int .Values.sharedNodes.proxyPort }}
{{- $nodes := include "sentineld.nodesSelector" . | fromYaml }}
{{- $services := list }}
{{- range (lookup "v1" "Service" .Release.Namespace "").items }}
{{- if and (deepEqual .spec.selector $nodes) (hasSuffix "-master" .metadata.name) (eq (toString (first .spec.ports).targetPort) (toString $port)) }}
{{- $services = append $services .metadata.name }}
{{- end }}
{{- end }}
{{- if and $services (not (has (printf "%s-master" (include "sentineld.fullname" .)) $services)) }}
{{- fail (printf "sharedNodes.proxyPort is %d, which the Service %s already uses; choose another port" $port (first $services)) }}
{{- end }}
{{- end }}
{{- if .Values.redis.enabled }}
{{- include "sentineld.service" (list . "redis" "redis") }}
  clusterIP: None
  publishNotReadyAddresses: true # a pod needs its DNS name to become ready
  ports:
  - {name: redis, port: 6379}
  {{- if .Values.metrics.enabled }}
  - {name: metrics, port: 9121}
  {{- end }}
{{- end }}
{{- /* The Services that route to a proxy, each with its target port. */}}
{{- $proxies := dict }}
{{- if include "sentineld.sharedNodes" . }}
{{- include "sentineld.checkProxyPort" . }}
{{- $proxies = dict "master" (int .Values.sharedNodes.proxyPort) }}
{{- end }}
{{- if .Values.nodes.enabled }}
{{- $proxies = dict "master" "master" "replicas" "replicas" }}
{{- include "sentineld.service" (list . "nodes" "nodes") }}
  clusterIP: None
  publishNotReadyAddresses: true
  ports: [{name: sentinel, port: 26379}, {name: grpc, port: 26479}, {name: raft, port: 26579}, {name: http, port: 26679}]
{{- include "sentineld.service" (list . "nodes" "sentinel") }}
  ports: [{name: sentinel, port: 26379}, {name: grpc, port: 26479}, {name: http, port: 26679}]
{{- end }}
{{- range $proxy, $port := $proxies }}
{{- $service := eq $proxy "master" | ternary $.Values.service $.Values.replicasService }}
{{- include "sentineld.service" (list $ "nodes" $proxy $service.annotations) }}
  {{- /* The default is omitted, so that an upgrade keeps a type that was set with kubectl. */}}
  {{- if ne $service.type "ClusterIP" }}
  type: {{ $service.type }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  ports: [{name: redis, port: 6379, targetPort: {{ $port }}{{ with $service.nodePort }}, nodePort: {{ . }}{{ end }}}]
{{- end }}
