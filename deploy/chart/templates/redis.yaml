{{- include "sentineld.normalizeValues" . }}
{{- if .Values.redis.enabled }}
{{- $component := list . "redis" }}
{{- $fullname := include "sentineld.fullname" . }}
{{- $gracePeriod := .Values.redis.pod.terminationGracePeriodSeconds | default .Values.redis.terminationGracePeriodSeconds }}
{{- $domain := include "sentineld.domain" . }}
{{- $shared := include "sentineld.sharedNodes" . }}
{{- if $shared }}
{{- $instances := list }}
{{- range until (int .Values.redis.replicas) }}
{{- $instances = append $instances (printf "%s-redis-%d.%s-redis.%s:6379" $fullname . $fullname $domain) }}
{{- end }}
{{- $options := merge (include "sentineld.masterOptions" . | fromJson) (dict "quorum" "2") }}
# The pods register this master with the shared nodes. A change of this file restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-redis
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "sentineld.labels" $component }}
data:
  {{- $nodesSecret := include "sentineld.nodesPassword" . | fromYaml }}
  {{- $nodesSecret = dict "name" $nodesSecret.secretName "key" (first $nodesSecret.items).key }}
  group.json: {{ dict "master" .Values.masterName "instances" $instances "options" $options "secret" (include "sentineld.secret" .) "nodesSecret" $nodesSecret | toJson | quote }}
---
{{- end }}
{{ include "sentineld.statefulSet" $component }}
  template:
    metadata:
      {{- $annotations := dict "kubectl.kubernetes.io/default-container" "redis" }}
      {{- include "sentineld.podMetadata" (append $component $annotations) | nindent 6 }}
    spec:
      {{- include "sentineld.pod" $component | nindent 6 }}
      - {name: tools, emptyDir: {}}
      {{- if $shared }}
      - {name: group, configMap: {name: {{ $fullname }}-redis}}
      {{- if include "sentineld.auth" . }}
      - {name: nodes-secret, secret: {{ include "sentineld.nodesPassword" . }}}
      {{- end }}
      {{- end }}
      initContainers:
      - name: sentinelctl
        {{- include "sentineld.image" .Values.nodes | nindent 8 }}
        command: [sentinelctl, pod, init, /tools]
        securityContext: {{ include "sentineld.securityContext" .Values.redis }}
        resources: {{ toJson .Values.redis.resources }}
        volumeMounts: [{name: tools, mountPath: /tools}]
      {{- range concat (.Values.redis.extraInitContainers | default list) (.Values.redis.pod.initContainers | default list) }}
      - {{ toJson . }}
      {{- end }}
      containers:
      - name: redis
        {{- include "sentineld.image" .Values.redis | nindent 8 }}
        # Redis starts as a replica of an unused address, until the nodes assign its role.
        command: [/tools/sentinelctl, pod, start, /run/redis/redis.conf]
        env:
        {{- include "sentineld.env" $component | nindent 8 }}
        - {name: container, value: oci}
        - {name: SENTINELD_POD_RUN_DIR, value: /run/redis}
        - {name: SENTINELD_POD_PERSISTENCE, value: {{ quote .Values.redis.persistence.enabled }}}
        - {name: POD_HOST, value: $(POD).{{ $fullname }}-redis.{{ $domain }}}
        - {name: SENTINELCTL_ENDPOINTS, value: {{ include "sentineld.endpoints" . | quote }}}
        {{- if not .Values.nodes.enabled }}
        - {name: SENTINELD_POD_EXTERNAL_NODES, value: "true"}
        {{- end }}
        {{- if $shared }}
        - {name: SENTINELD_POD_GROUP_FILE, value: /group/group.json}
        - {name: SENTINELD_POD_PROXY_PORT, value: {{ int .Values.sharedNodes.proxyPort | quote }}}
        {{- end }}
        {{- if include "sentineld.auth" . }}
        - {name: REDISCLI_AUTH, value: $(PASSWORD)}
        {{- end }}
        - name: REDIS_CONF
          value: |
            dir /data
            replica-announce-ip $(POD_HOST)
            {{- if include "sentineld.auth" . }}
            requirepass "$(PASSWORD)"
            masterauth "$(PASSWORD)"
            {{- else }}
            protected-mode no
            {{- end }}
            repl-diskless-sync-delay 0
            {{- if .Values.synchronous }}
            repl-backlog-size 16mb
            {{- end }}
            {{ .Values.redis.persistence.enabled | ternary "appendonly yes" `save ""` }}
            {{- range $user, $rules := .Values.users }}
            user {{ $user }} on ">$(PASSWORD_{{ $user }})" {{ $rules }}
            {{- end }}
            {{- if .Values.tlsSecret }}
            {{- include "sentineld.tls" 6379 | nindent 12 }}
            {{- end }}
            {{- if .Values.redis.loadBundledModules }}
            {{- range list "redisbloom" "redisearch" "redistimeseries" "rejson" }}
            loadmodule /usr/local/lib/redis/modules/{{ . }}.so
            {{- end }}
            {{- end }}
            {{- .Values.redis.config | nindent 12 }}
        ports: [{name: redis, containerPort: 6379}]
        # After the pod has been the master or in sync, it stays ready, even if the master fails.
        startupProbe:
          exec: {command: [/tools/sentinelctl, pod, ready, {{ quote .Values.masterName }}, "6379"]}
          periodSeconds: 1
          timeoutSeconds: 10
          failureThreshold: 1000000000
        # This probe also applies changes of the passwords and the certificate.
        readinessProbe:
          exec: {command: [/tools/sentinelctl, pod, sync, "6379"]}
          periodSeconds: 5
          timeoutSeconds: 10
        # A hung Redis restarts after one minute plus twice down-after-milliseconds.
        livenessProbe:
          exec: {command: [/tools/sentinelctl, pod, alive, "6379"]}
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: {{ add 7 (div (get (.Values.masterOptions | default dict) "down-after-milliseconds" | default 30000) 5000) }}
          terminationGracePeriodSeconds: 10
        lifecycle:
          preStop:
            exec: {command: [/tools/sentinelctl, pod, stop, {{ quote .Values.masterName }}, "6379", --max-wait={{ div $gracePeriod 2 }}s]}
        securityContext: {{ include "sentineld.securityContext" .Values.redis }}
        resources: {{ toJson .Values.redis.resources }}
        volumeMounts:
        {{- include "sentineld.mounts" $component | trim | nindent 8 }}
        - {name: data, mountPath: /data}
        - {name: tools, mountPath: /tools, readOnly: true}
        - {name: run, mountPath: /run/redis}
        {{- if $shared }}
        - {name: group, mountPath: /group}
        {{- if include "sentineld.auth" . }}
        - {name: nodes-secret, mountPath: /nodes-secret}
        {{- end }}
        {{- end }}
      {{- if .Values.metrics.enabled }}
      {{- include "sentineld.exporter" . | nindent 6 }}
      {{- end }}
      {{- range concat (.Values.redis.extraContainers | default list) (.Values.redis.pod.containers | default list) }}
      - {{ toJson . }}
      {{- end }}
{{- end }}
