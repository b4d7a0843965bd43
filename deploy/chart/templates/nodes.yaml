{{- include "sentineld.normalizeValues" . }}
{{- if and .Values.synchronous (not (and (or .Values.nodes.enabled (include "sentineld.sharedNodes" .)) .Values.redis.enabled)) }}
{{- fail (printf "synchronous=true has no effect unless the release has Redis, and its own or shared nodes; remove the value, and run this command on the nodes: sentinelctl set %s sync-replication=on announce-proxy=yes" .Values.masterName) }}
{{- end }}
{{- if .Values.nodes.enabled }}
{{- $component := list . "nodes" }}
{{- $name := printf "%s-nodes" (include "sentineld.fullname" .) }}
{{- $host := printf "$(POD).%s.%s" $name (include "sentineld.domain" .) }}
{{- $scheme := empty .Values.tlsSecret | ternary "HTTP" "HTTPS" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "sentineld.labels" $component }}
data:
  sentineld.conf: |
    {{- include "sentineld.bootstrapConfig" . | nindent 4 }}
    {{- include "sentineld.config" . | nindent 4 }}
  release.json: {{ include "sentineld.release" . | fromYaml | toJson | quote }}
---
{{ include "sentineld.statefulSet" $component }}
  template:
    metadata:
      {{- $annotations := dict "checksum/config" (include "sentineld.config" . | sha256sum) }}
      {{- include "sentineld.podMetadata" (append $component $annotations) | nindent 6 }}
    spec:
      {{- include "sentineld.pod" $component | nindent 6 }}
      - {name: config, configMap: {name: {{ $name }}}}
      {{- with concat (.Values.nodes.extraInitContainers | default list) (.Values.nodes.pod.initContainers | default list) }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
      - name: sentineld
        {{- include "sentineld.image" .Values.nodes | nindent 8 }}
        args: [/etc/sentineld/sentineld.conf]
        env:
        {{- include "sentineld.env" $component | nindent 8 }}
        - {name: SENTINELD_POD_RELEASE_FILE, value: /etc/sentineld/release.json}
        - {name: SENTINELD_POD_RUN_DIR, value: /run/sentineld}
        - {name: SENTINELD_CONF_ANNOUNCE_IP, value: {{ $host }}}
        {{- if include "sentineld.auth" . }}
        - {name: SENTINELD_CONF_REQUIREPASS, value: '"$(PASSWORD)"'}
        {{- if .Values.redis.enabled }}
        - {name: SENTINELD_CONF_SENTINEL, value: 'auth-pass {{ .Values.masterName }} "$(PASSWORD)"'}
        {{- end }}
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
        # A rolling update continues when the pod is a voter. After that, the pod stays ready as long
        # as its proxy can route to a master, even if the cluster has no majority.
        startupProbe: {httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}, periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 1000000000}
        readinessProbe: {httpGet: {path: /proxyz, port: http, scheme: {{ $scheme }}}, periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 2}
        livenessProbe: {httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
        # Services keep routing new connections to a terminating pod for a short time.
        lifecycle: {preStop: {sleep: {seconds: 4}}}
        securityContext: {{ include "sentineld.securityContext" .Values.nodes }}
        resources: {{ toJson .Values.nodes.resources }}
        volumeMounts:
        {{- include "sentineld.mounts" $component | trim | nindent 8 }}
        - {name: data, mountPath: /var/lib/sentineld}
        - {name: config, mountPath: /etc/sentineld}
        - {name: run, mountPath: /run/sentineld}
      {{- range concat (.Values.nodes.extraContainers | default list) (.Values.nodes.pod.containers | default list) }}
      - {{ toJson . }}
      {{- end }}
{{- end }}

{{/* The replica counts, with which running nodes distinguish a scale-down from a failure. */}}
{{- define "sentineld.release" -}}
{{- $name := include "sentineld.fullname" . -}}
nodes: {prefix: {{ $name }}-nodes-, replicas: {{ .Values.nodes.replicas }}}
{{- if .Values.redis.enabled }}
master: {{ quote .Values.masterName }}
redis: {prefix: {{ $name }}-redis-, suffix: .{{ $name }}-redis.{{ include "sentineld.domain" . }}, replicas: {{ .Values.redis.replicas }}}
{{- end }}
{{- end }}

{{/* Directives that apply only when the cluster is bootstrapped. Changing them restarts no pod. */}}
{{- define "sentineld.bootstrapConfig" -}}
{{- $redis := printf "%s-redis" (include "sentineld.fullname" .) }}{{ $domain := include "sentineld.domain" . -}}
bootstrap-expect {{ .Values.nodes.replicas }}
resolve-hostnames yes
announce-hostnames yes
{{- if .Values.redis.enabled }}
{{- $options := include "sentineld.masterOptions" . | fromJson }}
sentinel monitor {{ .Values.masterName }} {{ $redis }}-0.{{ $redis }}.{{ $domain }} 6379 {{ $options.quorum | default (add1 (div .Values.nodes.replicas 2)) }}
{{- range $i := untilStep 1 (int .Values.redis.replicas) 1 }}
sentinel known-replica {{ $.Values.masterName }} {{ $redis }}-{{ $i }}.{{ $redis }}.{{ $domain }} 6379
{{- end }}
{{- range $option, $value := omit $options "quorum" }}
{{- $needsQuotes := and (ne $option "rename-command") (regexMatch `^$|^[^"'].*[\s"']` $value) }}
{{- if and (not $needsQuotes) (not (regexMatch `^(([^\s"']+|"([^"\\]|\\.)*"|'(\\'|[^'])*')?(\s+|$))+$` $value)) }}
{{- fail (printf "masterOptions.%s has unbalanced quotes; put the value in double quotes, and escape any double quote in it with a backslash" $option) }}
{{- end }}
sentinel {{ $option }} {{ $.Values.masterName }} {{ $needsQuotes | ternary (quote $value) $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "sentineld.config" -}}
bind * -::*
{{- if not (include "sentineld.auth" .) }}
protected-mode no
{{- end }}
cluster-name {{ include "sentineld.fullname" . }}
cluster-peers {{ include "sentineld.fullname" . }}-nodes.{{ include "sentineld.domain" . }}
cluster-secret-file /secret/cluster-secret
{{- /* The proxy avoids port 6379. A node does not listen on the port of a Redis instance whose name does not resolve, such as a pending pod. */}}
proxy {{ .Values.masterName }} 26779
proxy {{ .Values.masterName }} 26879 replicas master
{{- if .Values.tlsSecret }}
{{ include "sentineld.tls" 26379 }}
tls-cluster yes
http-tls yes
{{- end }}
{{ .Values.nodes.config }}
{{- end }}
