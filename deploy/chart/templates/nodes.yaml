{{- if .Values.nodes.enabled }}
{{- $kind := list . "nodes" }}
{{- $name := printf "%s-nodes" .Release.Name }}
{{- $host := printf "$(POD).%s.%s" $name (include "sentineld.domain" .) }}
{{- $scheme := empty .Values.tlsSecret | ternary "HTTP" "HTTPS" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{ include "sentineld.labels" $kind }}
data:
  sentineld.conf: |
    {{- include "sentineld.founding" . | nindent 4 }}
    {{- include "sentineld.config" . | nindent 4 }}
---
{{ include "sentineld.set" $kind }}
  template:
    metadata:
      labels: {{ include "sentineld.labels" $kind }}
      annotations: {checksum/config: {{ include "sentineld.config" . | sha256sum | quote }}}
    spec:
      {{- include "sentineld.pod" $kind | nindent 6 }}
      - {name: config, configMap: {name: {{ $name }}}}
      containers:
      - name: sentineld
        image: {{ .Values.nodes.image }}
        args: [/etc/sentineld/sentineld.conf]
        env:
        {{- include "sentineld.env" . | nindent 8 }}
        - {name: SENTINELD_CONF_ANNOUNCE_IP, value: {{ $host }}}
        - {name: SENTINELD_CONF_REQUIREPASS, value: '"$(PASSWORD)"'}
        {{- if .Values.redis.enabled }}
        - {name: SENTINELD_CONF_SENTINEL, value: 'auth-pass {{ .Values.masterName }} "$(PASSWORD)"'}
        {{- end }}
        {{- with .Values.users }}
        - name: SENTINELD_CONF_USER
          value: |
            {{- range $user, $_ := . }}
            {{ $user }} on ">$(PASSWORD_{{ $user }})" &* +ping +client|setname +subscribe +psubscribe +sentinel|get-master-addr-by-name +sentinel|master +sentinel|masters +sentinel|replicas +sentinel|slaves +sentinel|sentinels
            {{- end }}
        {{- end }}
        {{- if .Values.tlsSecret }}
        - {name: SENTINELCTL_ENDPOINTS, value: "{{ $host }}:26479"}
        {{- end }}
        ports:
        - {name: sentinel, containerPort: 26379}
        - {name: grpc, containerPort: 26479}
        - {name: raft, containerPort: 26579}
        - {name: http, containerPort: 26679}
        - {name: master, containerPort: 26779}
        - {name: replicas, containerPort: 26879}
        # An upgrade goes on once the pod votes. From then on it stays in the Services while it leads clients to a master, also without a majority.
        startupProbe: {httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}, periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 1000000000}
        readinessProbe: {httpGet: {path: /proxyz, port: http, scheme: {{ $scheme }}}, periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 2}
        livenessProbe: {httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
        # Services go on sending connections here for a moment after the pod was told to stop.
        lifecycle: {preStop: {sleep: {seconds: 4}}}
        securityContext: {{ include "sentineld.container" . }}
        resources: {{ toJson .Values.nodes.resources }}
        volumeMounts:
        {{- include "sentineld.mounts" . | nindent 8 }}
        - {name: data, mountPath: /var/lib/sentineld}
        - {name: config, mountPath: /etc/sentineld}
{{- end }}

{{/* What counts only when the cluster is founded. A change of it restarts no pod. */}}
{{- define "sentineld.founding" -}}
{{- $redis := printf "%s-redis" .Release.Name }}{{ $domain := include "sentineld.domain" . -}}
bootstrap-expect {{ .Values.nodes.replicas }}
resolve-hostnames yes
announce-hostnames yes
{{- if .Values.redis.enabled }}
sentinel monitor {{ .Values.masterName }} {{ $redis }}-0.{{ $redis }}.{{ $domain }} 6379 {{ add1 (div .Values.nodes.replicas 2) }}
{{- range $i := untilStep 1 (int .Values.redis.replicas) 1 }}
sentinel known-replica {{ $.Values.masterName }} {{ $redis }}-{{ $i }}.{{ $redis }}.{{ $domain }} 6379
{{- end }}
{{- range $option, $value := .Values.masterOptions }}
sentinel {{ $option }} {{ $.Values.masterName }} {{ if kindIs "float64" $value }}{{ int64 $value }}{{ else }}{{ $value }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "sentineld.config" -}}
bind * -::*
cluster-name {{ .Release.Name }}
cluster-peers {{ .Release.Name }}-nodes.{{ include "sentineld.domain" . }}
cluster-secret-file /secret/cluster-secret
{{- /* Not 6379: a node keeps the port of a Redis closed for as long as that one's name has no address, as with a pod that is new or pending. */}}
proxy {{ .Values.masterName }} 26779
proxy {{ .Values.masterName }} 26879 replicas master
{{- if .Values.tlsSecret }}
{{ include "sentineld.tls" 26379 }}
tls-cluster yes
http-tls yes
{{- end }}
{{ .Values.nodes.config }}
{{- end }}
