{{- include "sentineld.normalizeValues" . }}
{{- if .Values.backup.enabled }}
{{- if not .Values.redis.enabled }}
{{- fail "backup.enabled=true backs up the Redis of this release, but redis.enabled is false; enable backups in the release that deploys Redis" }}
{{- end }}
{{- $backup := .Values.backup }}
{{- $pod := $backup.pod | default dict }}
{{- $labels := include "sentineld.labels" (list . "backup") }}
{{- $name := printf "%s-backup" (include "sentineld.fullname" .) }}
{{- $spec := include "sentineld.jobPod" . | fromYaml }}
{{- range $field, $value := omit $pod "containers" "volumes" }}{{ $_ := set $spec $field $value }}{{ end }}
{{- if not .Values.nodes.enabled }}
{{- $_ := set $spec "initContainers" (append ($pod.initContainers | default list) (include "sentineld.checkGroup" . | fromYaml)) }}
{{- end }}
{{- if not $backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
  # The backups outlive the release.
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: {requests: {storage: {{ $backup.size }}}}
---
{{- /*
With the binding mode WaitForFirstConsumer, a claim is pending until a pod uses it, and Helm's --wait
would time out before the first backup. This Job only mounts the claim. The pod template of a Job is
immutable, so its name contains a hash of the template.
*/}}
{{- $template := include "sentineld.bindPod" (list . $spec $name) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "sentineld.fullname" . }}-bind-{{ sha256sum $template | trunc 8 }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  template: {{- $template | nindent 4 }}
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- /* Kubernetes limits the name of a CronJob to 52 characters. */}}
  name: {{ include "sentineld.fullname" . | trunc 45 }}-backup
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  schedule: {{ $backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels: {{ $labels }}
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ $backup.activeDeadlineSeconds | int }}
      template:
        metadata:
          {{- include "sentineld.podMetadata" (list . "backup" dict) | nindent 10 }}
        spec:
          {{- toYaml $spec | nindent 10 }}
          volumes:
          - {name: backups, persistentVolumeClaim: {claimName: {{ $backup.existingClaim | default $name | quote }}}}
          {{- range concat (include "sentineld.jobVolumes" . | fromYamlArray) ($pod.volumes | default list) }}
          - {{ toJson . }}
          {{- end }}
          containers:
          - name: backup
            {{- include "sentineld.image" .Values.nodes | nindent 12 }}
            command: [sentinelctl]
            args:
            - data
            - backup
            - --keep={{ $backup.keep | int }}
            {{- if .Values.tlsSecret }}
            - --redis-cacert=/tls/ca.crt
            {{- end }}
            {{- range $backup.extraArgs }}
            - {{ quote . }}
            {{- end }}
            - "--"
            - {{ quote .Values.masterName }}
            - /backups
            env:
            {{- include "sentineld.jobEnv" . | nindent 12 }}
            securityContext: {{ include "sentineld.securityContext" .Values.redis }}
            resources: {{ toJson $backup.resources }}
            volumeMounts:
            - {name: backups, mountPath: /backups}
            {{- include "sentineld.jobMounts" . | trim | nindent 12 }}
          {{- range $pod.containers }}
          - {{ toJson . }}
          {{- end }}
{{- end }}

{{- /* (list ROOT SPEC CLAIM): the template of a pod that mounts a claim and exits. */}}
{{- define "sentineld.bindPod" -}}
{{- $root := first . -}}
metadata:
  {{- include "sentineld.podMetadata" (list $root "backup" dict) | nindent 2 }}
spec:
  {{- omit (index . 1) "initContainers" | toYaml | nindent 2 }}
  volumes: [{name: backups, persistentVolumeClaim: {claimName: {{ last . }}}}]
  containers:
  - name: bind
    {{- include "sentineld.image" $root.Values.nodes | nindent 4 }}
    command: [sentineld, --version]
    securityContext: {{ include "sentineld.securityContext" $root.Values.redis }}
    resources: {{ toJson $root.Values.backup.resources }}
    volumeMounts: [{name: backups, mountPath: /backups}]
{{- end }}
