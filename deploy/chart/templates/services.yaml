{{/* The argument is a list of the root, the kind of pod, and the end of the name. */}}
{{- define "sentineld.service" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ (first .).Release.Name }}-{{ last . }}
  labels: {{ include "sentineld.labels" (list (first .) (last .)) }}
spec:
  selector: {{ include "sentineld.labels" (initial .) }}
{{- end }}
{{- if .Values.redis.enabled }}
{{- include "sentineld.service" (list . "redis" "redis") }}
  clusterIP: None
  publishNotReadyAddresses: true # pods must be found to become ready
  ports: [{name: redis, port: 6379}]
{{- end }}
{{- if .Values.nodes.enabled }}
{{- include "sentineld.service" (list . "nodes" "nodes") }}
  clusterIP: None
  publishNotReadyAddresses: true
  ports: [{name: sentinel, port: 26379}, {name: grpc, port: 26479}, {name: raft, port: 26579}, {name: http, port: 26679}]
{{- include "sentineld.service" (list . "nodes" "sentinel") }}
  ports: [{name: sentinel, port: 26379}, {name: grpc, port: 26479}, {name: http, port: 26679}]
{{- include "sentineld.service" (list . "nodes" "master") }}
  ports: [{name: redis, port: 6379, targetPort: master}]
{{- include "sentineld.service" (list . "nodes" "replicas") }}
  ports: [{name: redis, port: 6379, targetPort: replicas}]
{{- end }}
