{{/* The redis_exporter sidecar. It has no readiness probe, so that a slow scrape cannot make the Redis pod unready. */}}
{{- define "sentineld.exporter" -}}
{{- $metrics := .Values.metrics -}}
- name: metrics
  {{- include "sentineld.image" $metrics | nindent 2 }}
  env:
  {{- if .Values.tlsSecret }}
  # The certificate does not include the loopback address, and this connection stays inside the pod.
  - {name: REDIS_ADDR, value: "rediss://127.0.0.1:6379"}
  - {name: REDIS_EXPORTER_SKIP_TLS_VERIFICATION, value: "true"}
  {{- else }}
  - {name: REDIS_ADDR, value: "redis://127.0.0.1:6379"}
  {{- end }}
  {{- if include "sentineld.auth" . }}
  - {name: REDIS_PASSWORD, valueFrom: {{ include "sentineld.fromSecret" (list . "password") }}}
  {{- end }}
  # /scrape would connect, with the password, to any address that the caller specifies.
  - {name: REDIS_EXPORTER_DISABLE_SCRAPE_ENDPOINT, value: "true"}
  - {name: SENTINELD_POD_SECRET_DIR, value: /secret}
  {{- range $metrics.extraEnvVars }}
  - {{ toJson . }}
  {{- end }}
  ports: [{name: metrics, containerPort: 9121}]
  {{- if include "sentineld.auth" . }}
  # The exporter reads the password only when it starts, so it restarts after a rotation.
  livenessProbe:
    exec: {command: [/tools/sentinelctl, pod, check-password, REDIS_PASSWORD]}
    timeoutSeconds: 10
    failureThreshold: 1
  volumeMounts:
  - {name: secret, mountPath: /secret}
  - {name: tools, mountPath: /tools, readOnly: true}
  {{- end }}
  securityContext: {{ include "sentineld.securityContext" $metrics }}
  resources: {{ $metrics.resources | default dict | toJson }}
{{- end }}
