{{- define "sentineld.domain" }}{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}
{{- define "sentineld.secret" }}{{ .Values.existingSecret | default (printf "%s-sentineld" .Release.Name) }}{{ end }}
{{- define "sentineld.container" }}{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}{{ end }}

{{/* The argument is a list of the root and, for what belongs to one kind of pod, that kind: nodes or redis. */}}
{{- define "sentineld.labels" -}}
{app.kubernetes.io/name: sentineld, app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}{{ range rest . }}, app.kubernetes.io/component: {{ . }}{{ end }}}
{{- end }}

{{/* A disruption budget, and a StatefulSet up to its template. The argument is a list of the root and the kind. */}}
{{- define "sentineld.set" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,45}$" (first .).Release.Name) }}{{ fail "the release name is used in Service and pod names, so it must start with a letter, contain no dots, and be at most 46 characters long" }}{{ end -}}
{{- $root := first . }}{{ $own := index $root.Values (last .) }}{{ $name := printf "%s-%s" $root.Release.Name (last .) -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ include "sentineld.labels" . }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ include "sentineld.labels" . }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "sentineld.labels" . }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $own.replicas }}
  podManagementPolicy: Parallel
  selector: {matchLabels: {{ include "sentineld.labels" . }}}
  {{- if $own.persistence.enabled }}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with $own.persistence.storageClass }}
      storageClassName: {{ . }}
      {{- end }}
      resources: {requests: {storage: {{ $own.persistence.size }}}}
  {{- end }}
{{- end }}

{{/* What pods of both kinds have in common; it ends within their volumes. The argument is the same. */}}
{{- define "sentineld.pod" -}}
{{- $root := first . }}{{ $own := index $root.Values (last .) -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- if not (hasKey $own.pod "securityContext") }}
securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
{{- end }}
{{- if not (hasKey $own.pod "affinity") }}
{{- $term := printf "{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: %s}}" (include "sentineld.labels" .) }}
affinity:
  podAntiAffinity:
    {{- if eq $own.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution: [{{ $term }}]
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ $term }}}]
    {{- end }}
{{- end }}
{{- with $own.pod }}
{{ toYaml . }}
{{- end }}
volumes:
- name: secret
  secret:
    secretName: {{ include "sentineld.secret" $root }}
    defaultMode: 0440
    items: [{key: password, path: password}{{ if eq (last .) "nodes" }}, {key: cluster-secret, path: cluster-secret}{{ end }}]
{{- with $root.Values.tlsSecret }}
- {name: tls, secret: {secretName: {{ . }}, defaultMode: 0440}}
{{- end }}
{{- if not $own.persistence.enabled }}
- {name: data, emptyDir: {}}
{{- end }}
{{- end }}

{{- define "sentineld.mounts" -}}
- {name: secret, mountPath: /secret}
{{- if .Values.tlsSecret }}
- {name: tls, mountPath: /tls}
{{- end }}
{{- end }}

{{/* The pod's name, the passwords, and how sentinelctl logs in. */}}
{{- define "sentineld.env" -}}
- {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: PASSWORD, valueFrom: {secretKeyRef: {name: {{ include "sentineld.secret" . }}, key: password}}}
{{- range $user, $_ := .Values.users }}
- {name: PASSWORD_{{ $user }}, valueFrom: {secretKeyRef: {name: {{ include "sentineld.secret" $ }}, key: password-{{ $user }}}}}
{{- end }}
- {name: SENTINELCTL_PASSWORD_FILE, value: /secret/password}
{{- if .Values.tlsSecret }}
- {name: SENTINELCTL_CACERT, value: /tls/ca.crt}
{{- end }}
{{- end }}

{{/* The directives of TLS that Redis and sentineld share. The argument is the port. */}}
{{- define "sentineld.tls" -}}
port 0
tls-port {{ . }}
tls-cert-file /tls/tls.crt
tls-key-file /tls/tls.key
tls-ca-cert-file /tls/ca.crt
tls-auth-clients no
tls-replication yes
{{- end }}
