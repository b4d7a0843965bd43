{{/* The parts that the Jobs share. Each Job runs sentinelctl. */}}

{{/* The pod spec without volumes and containers. */}}
{{- define "sentineld.jobPod" -}}
{{- $spec := omit (include "sentineld.podDefaults" (list . "redis") | fromYaml) "affinity" "terminationGracePeriodSeconds" }}
{{- range $field, $value := pick .Values.redis.pod "securityContext" "imagePullSecrets" }}{{ $_ := set $spec $field $value }}{{ end }}
{{- $_ := set $spec "restartPolicy" "Never" }}
{{- toYaml $spec }}
{{- end }}

{{/* The volumes with the nodes' password and the CA. */}}
{{- define "sentineld.jobVolumes" -}}
{{- if include "sentineld.auth" . }}
- {name: secret, secret: {{ include "sentineld.nodesPassword" . }}}
- {{ include "sentineld.adminVolume" . }}
{{- end }}
{{- with .Values.tlsSecret }}
- {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}}
{{- end }}
{{- end }}

{{- define "sentineld.jobMounts" -}}
{{- if include "sentineld.auth" . }}
- {name: secret, mountPath: /secret}
- {{ include "sentineld.adminMount" . }}
{{- end }}
{{- if .Values.tlsSecret }}
- {name: tls, mountPath: /tls}
{{- end }}
{{- end }}

{{/* The variables with which sentinelctl reaches the nodes and Redis. */}}
{{- define "sentineld.jobEnv" -}}
- {name: SENTINELCTL_ENDPOINTS, value: {{ include "sentineld.endpoints" . | quote }}}
{{- if include "sentineld.auth" . }}
- {name: SENTINELCTL_PASSWORD_FILE, value: /secret/password}
- {{ include "sentineld.adminEnv" . }}
- {name: REDISCLI_AUTH, valueFrom: {{ include "sentineld.fromSecret" (list . "password") }}}
{{- end }}
{{- if .Values.tlsSecret }}
- {name: SENTINELCTL_CACERT, value: /tls/ca.crt}
{{- end }}
{{- end }}

{{/* An init container that fails if the master belongs to another release, which is possible with external nodes. */}}
{{- define "sentineld.checkGroup" -}}
{{- $fullname := include "sentineld.fullname" . -}}
name: check-group
{{ include "sentineld.image" .Values.nodes }}
command: [sentinelctl, pod, check-group, --timeout=30s, --, {{ quote .Values.masterName }}, "6379"]
env:
- {name: POD_HOST, value: {{ $fullname }}-redis-0.{{ $fullname }}-redis.{{ include "sentineld.domain" . }}}
- {name: SENTINELD_POD_EXTERNAL_NODES, value: "1"}
{{ include "sentineld.jobEnv" . }}
securityContext: {{ include "sentineld.securityContext" .Values.redis }}
resources: {{ toJson .Values.nodes.resources }}
volumeMounts: {{ include "sentineld.jobMounts" . | fromYamlArray | toJson }}
{{- end }}
