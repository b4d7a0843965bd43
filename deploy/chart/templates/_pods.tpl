{{/* The parts that the two StatefulSets share. _helpers.tpl explains the arguments. */}}

{{/* (list ROOT COMPONENT): a PodDisruptionBudget, and a StatefulSet without its pod template. */}}
{{- define "sentineld.statefulSet" -}}
{{- include "sentineld.checkAliases" . }}
{{- $root := first . }}{{ $own := index $root.Values (last .) }}
{{- $name := printf "%s-%s" (include "sentineld.fullname" $root) (last .) -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ quote $root.Release.Namespace }}
  labels: {{ include "sentineld.labels" . }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ include "sentineld.labels" . }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote $root.Release.Namespace }}
  labels: {{ include "sentineld.labels" . }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $own.replicas }}
  podManagementPolicy: Parallel
  selector: {matchLabels: {{ include "sentineld.labels" . }}}
  {{- if $own.persistence.enabled }}
  volumeClaimTemplates:
  {{- /* The API server adds apiVersion and kind. Argo CD reports OutOfSync if they are missing here. */}}
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
      {{- with $own.persistence.annotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with $own.persistence.storageClass }}
      storageClassName: {{ . }}
      {{- end }}
      resources: {requests: {storage: {{ $own.persistence.size }}}}
  {{- end }}
{{- end }}

{{/* (list ROOT COMPONENT ANNOTATIONS): pod metadata. podLabels cannot override the selector. */}}
{{- define "sentineld.podMetadata" -}}
{{- $own := index (first .).Values (index . 1) -}}
labels: {{ merge (include "sentineld.labels" (initial .) | fromYaml) ($own.podLabels | default dict) | toJson }}
annotations: {{ merge (last .) ($own.podAnnotations | default dict) | toJson }}
{{- end }}

{{/* (list ROOT COMPONENT): the common pod spec fields. The last one is volumes, which the caller extends. */}}
{{- define "sentineld.pod" -}}
{{- $root := first . }}{{ $own := index $root.Values (last .) }}
{{- $spec := include "sentineld.podDefaults" . | fromYaml }}
{{- range $field, $value := omit $own.pod "containers" "initContainers" "volumes" }}{{ $_ := set $spec $field $value }}{{ end }}
{{- toYaml $spec }}
volumes:
{{- with include "sentineld.secretFiles" . | fromYamlArray }}
- name: secret
  projected:
    defaultMode: 0440
    sources:
    - secret:
        name: {{ include "sentineld.secret" $root | quote }}
        items: {{ toJson . }}
    {{- /* The secondary keys exist only during a rotation. */}}
    - secret:
        name: {{ include "sentineld.secret" $root | quote }}
        optional: true
        items:
        {{- range . }}
        - {key: secondary-{{ .key }}, path: secondary-{{ .path }}}
        {{- end }}
        {{- range include "sentineld.optionalSecretFiles" $ | fromYamlArray }}
        - {{ toJson . }}
        - {key: secondary-{{ .key }}, path: secondary-{{ .path }}}
        {{- end }}
{{- end }}
{{- if include "sentineld.auth" $root }}
- {{ include "sentineld.adminVolume" $root }}
{{- end }}
- {name: run, emptyDir: {medium: Memory}}
{{- with $root.Values.tlsSecret }}
- {name: tls, secret: {secretName: {{ . }}, defaultMode: 0440}}
{{- end }}
{{- if not $own.persistence.enabled }}
- {name: data, emptyDir: {}}
{{- end }}
{{- range concat ($own.extraVolumes | default list) ($own.pod.volumes | default list) }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* (list ROOT COMPONENT): the pod spec fields that the value `pod` can replace. */}}
{{- define "sentineld.podDefaults" -}}
{{- $root := first . }}{{ $own := index $root.Values (last .) -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- /* A node delays its stop for up to 100 s if a scale-down needs it for the majority. */}}
terminationGracePeriodSeconds: {{ $own.terminationGracePeriodSeconds | default 120 }}
securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
{{- $term := printf "{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: %s}}" (include "sentineld.labels" .) }}
{{- $preferred := list }}
affinity:
  podAntiAffinity:
    {{- if eq $own.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution: [{{ $term }}]
    {{- else }}
    {{- $preferred = append $preferred (printf "{weight: 100, podAffinityTerm: %s}" $term) }}
    {{- end }}
    {{- if $root.Values.zoneAware }}
    {{- $zoneTerm := printf "{topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: %s}}" (include "sentineld.labels" .) }}
    {{- $preferred = append $preferred (printf "{weight: 50, podAffinityTerm: %s}" $zoneTerm) }}
    {{- end }}
    {{- with $preferred }}
    preferredDuringSchedulingIgnoredDuringExecution: [{{ join ", " . }}]
    {{- end }}
{{- end }}

{{/* (list ROOT COMPONENT): the files in /secret, or empty if the pod needs none. */}}
{{- define "sentineld.secretFiles" -}}
{{- if include "sentineld.auth" (first .) }}
- {key: {{ include "sentineld.secretKey" (list (first .) "password") | quote }}, path: password}
{{- end }}
{{- if eq (last .) "nodes" }}
- {key: {{ include "sentineld.secretKey" (list (first .) "cluster-secret") | quote }}, path: cluster-secret}
{{- end }}
{{- range $user, $_ := (first .).Values.users }}
- {key: {{ include "sentineld.secretKey" (list (first $) (print "password-" $user)) | quote }}, path: password-{{ $user }}}
{{- end }}
{{- end }}

{{/* (list ROOT COMPONENT): the files in /secret whose keys the Secret does not need to have. */}}
{{- define "sentineld.optionalSecretFiles" -}}
{{- if and (include "sentineld.auth" (first .)) (eq (last .) "nodes") }}
- {key: {{ include "sentineld.adminKey" . }}, path: {{ include "sentineld.adminKey" . }}}
{{- end }}
{{- end }}

{{/* (list ROOT COMPONENT): the common volume mounts of the main container. */}}
{{- define "sentineld.mounts" -}}
{{- if include "sentineld.secretFiles" . }}
- {name: secret, mountPath: /secret}
{{- end }}
{{- if include "sentineld.auth" (first .) }}
- {{ include "sentineld.adminMount" . }}
{{- end }}
{{- if (first .).Values.tlsSecret }}
- {name: tls, mountPath: /tls}
{{- end }}
{{- range (index (first .).Values (last .)).extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/*
(list ROOT COMPONENT): the pod's name and zone, the passwords, the credentials of sentinelctl, and
extraEnvVars. Later variables, such as REDIS_CONF, can refer to these as $(NAME).
*/}}
{{- define "sentineld.env" -}}
{{- $root := first . -}}
- {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
{{- /* Without the label, the variable is empty and ignored. */}}
{{- if $root.Values.zoneAware }}
- name: {{ eq (last .) "nodes" | ternary "SENTINELD_CONF_ZONE" "SENTINELD_POD_ZONE" }}
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}
- {name: SENTINELD_POD_SECRET_KEYS, value: {{ print (include "sentineld.secretFiles" .) (include "sentineld.optionalSecretFiles" .) | fromYamlArray | toJson | quote }}}
{{- if include "sentineld.secretFiles" . }}
- {name: SENTINELD_POD_SECRET_DIR, value: /secret}
{{- end }}
{{- if include "sentineld.auth" $root }}
- {name: PASSWORD, valueFrom: {{ include "sentineld.fromSecret" (list $root "password") }}}
- {name: SENTINELCTL_PASSWORD_FILE, value: {{ empty (include "sentineld.sharedNodes" $root) | ternary "/secret/password" "/nodes-secret/password" }}}
- {{ include "sentineld.adminEnv" . }}
{{- end }}
{{- range $user, $_ := $root.Values.users }}
- {name: PASSWORD_{{ $user }}, valueFrom: {{ include "sentineld.fromSecret" (list $root (print "password-" $user)) }}}
{{- end }}
{{- if $root.Values.tlsSecret }}
- {name: SENTINELCTL_CACERT, value: /tls/ca.crt}
{{- end }}
{{- range (index $root.Values (last .)).extraEnvVars }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* A container's image and pull policy. The argument is the value nodes, redis or metrics. */}}
{{- define "sentineld.image" -}}
image: {{ .image }}
{{- with .imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{/* A container's security context. The argument is the value nodes, redis or metrics. */}}
{{- define "sentineld.securityContext" -}}
{{- $defaults := fromYaml "{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}" }}
{{- mergeOverwrite $defaults (.containerSecurityContext | default dict) | toJson }}
{{- end }}
