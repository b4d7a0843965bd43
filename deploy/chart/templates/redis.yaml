{{- if .Values.redis.enabled }}
{{- $kind := list . "redis" }}
{{- $domain := include "sentineld.domain" . }}
{{- $endpoints := .Values.redis.endpoints }}
{{- if .Values.nodes.enabled }}
{{- /* The Service may lead to a host that is lost, and a pod's name to its former address. */}}
{{- $endpoints = list (printf "%s-sentinel.%s:26479" .Release.Name $domain) }}
{{- range until (min 3 .Values.nodes.replicas | int) }}
{{- $endpoints = append $endpoints (printf "%s-nodes-%d.%s-nodes.%s:26479" $.Release.Name . $.Release.Name $domain) }}
{{- end }}
{{- else if not (and $endpoints .Values.existingSecret) }}
{{- fail "with nodes.enabled=false, external sentineld nodes must monitor this Redis: list them in redis.endpoints, and provide their password in existingSecret" }}
{{- end }}
{{ include "sentineld.set" $kind }}
  template:
    metadata:
      labels: {{ include "sentineld.labels" $kind }}
      annotations: {kubectl.kubernetes.io/default-container: redis}
    spec:
      {{- include "sentineld.pod" $kind | nindent 6 }}
      - {name: tools, emptyDir: {}}
      - {name: run, emptyDir: {medium: Memory}}
      terminationGracePeriodSeconds: {{ .Values.redis.terminationGracePeriodSeconds }}
      initContainers:
      - name: sentinelctl
        image: {{ .Values.nodes.image }}
        command: [sentinelctl, pod, init, /tools]
        securityContext: {{ include "sentineld.container" . }}
        resources: {{ toJson .Values.redis.resources }}
        volumeMounts: [{name: tools, mountPath: /tools}]
      containers:
      - name: redis
        image: {{ .Values.redis.image }}
        # Redis starts as a replica of an unused address, until the nodes assign its role.
        command: [/tools/sentinelctl, pod, start, /run/redis/redis.conf]
        env:
        {{- include "sentineld.env" . | nindent 8 }}
        - {name: POD_HOST, value: $(POD).{{ .Release.Name }}-redis.{{ $domain }}}
        - {name: SENTINELCTL_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
        - {name: REDISCLI_AUTH, value: $(PASSWORD)}
        - name: REDIS_CONF
          value: |
            dir /data
            replica-announce-ip $(POD_HOST)
            requirepass "$(PASSWORD)"
            masterauth "$(PASSWORD)"
            repl-diskless-sync-delay 0
            {{ .Values.redis.persistence.enabled | ternary "appendonly yes" `save ""` }}
            {{- range $user, $rules := .Values.users }}
            user {{ $user }} on ">$(PASSWORD_{{ $user }})" {{ $rules }}
            {{- end }}
            {{- if .Values.tlsSecret }}
            {{- include "sentineld.tls" 6379 | nindent 12 }}
            {{- end }}
            {{- .Values.redis.config | nindent 12 }}
        ports: [{name: redis, containerPort: 6379}]
        # Once the pod is the master or has been in sync it stays ready, also when the master is lost.
        startupProbe:
          exec: {command: [/tools/sentinelctl, pod, ready, {{ quote .Values.masterName }}, "6379"]}
          periodSeconds: 1
          timeoutSeconds: 10
          failureThreshold: 1000000000
        lifecycle:
          preStop:
            exec: {command: [/tools/sentinelctl, pod, stop, {{ quote .Values.masterName }}, "6379", --max-wait={{ div .Values.redis.terminationGracePeriodSeconds 2 }}s]}
        securityContext: {{ include "sentineld.container" . }}
        resources: {{ toJson .Values.redis.resources }}
        volumeMounts:
        {{- include "sentineld.mounts" . | nindent 8 }}
        - {name: data, mountPath: /data}
        - {name: tools, mountPath: /tools, readOnly: true}
        - {name: run, mountPath: /run/redis}
{{- end }}
