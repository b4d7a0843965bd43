{{- include "sentineld.normalizeValues" . }}
{{- $options := include "sentineld.masterOptions" . | fromJson }}
{{- if and .Values.enforceMasterOptions (not .Values.redis.enabled) }}
{{- fail "enforceMasterOptions=true sets the options of this release's master, but redis.enabled is false; set it in the release that deploys Redis" }}
{{- end }}
{{- if and .Values.enforceMasterOptions $options }}
{{- $fullname := include "sentineld.fullname" . }}
{{- $labels := include "sentineld.labels" (list . "options") }}
{{- $pairs := list }}
{{- range $option, $value := $options }}{{ $pairs = append $pairs (printf "%s=%s" $option $value) }}{{ end }}
# The Jobs read the options from here, so that the retry of an earlier Job also sets the latest values.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-options
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
data:
  options: {{ toJson $pairs | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job is immutable and runs only once, so `helm template | kubectl apply` needs a new name each time. */}}
  name: {{ $fullname }}-options-{{ randAlphaNum 5 | lower }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
  # A new master already starts with these options.
  annotations: {helm.sh/hook: "post-upgrade,post-rollback", helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}
spec:
  # The nodes may be restarting for the same upgrade.
  backoffLimit: 3
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      {{- include "sentineld.jobPod" . | nindent 6 }}
      volumes: {{ include "sentineld.jobVolumes" . | fromYamlArray | toJson }}
      initContainers:
      {{- if not .Values.nodes.enabled }}
      - {{ include "sentineld.checkGroup" . | fromYaml | toJson }}
      {{- end }}
      - name: await-turn
        {{- include "sentineld.image" .Values.nodes | nindent 8 }}
        command: [sentinelctl]
        args: [pod, await-turn, --timeout=30s, --, {{ quote .Values.masterName }}]
        env:
        {{- include "sentineld.jobEnv" . | nindent 8 }}
        securityContext: {{ include "sentineld.securityContext" .Values.redis }}
        resources: {{ toJson .Values.nodes.resources }}
        volumeMounts: {{ include "sentineld.jobMounts" . | fromYamlArray | toJson }}
      containers:
      - name: options
        {{- include "sentineld.image" .Values.nodes | nindent 8 }}
        command: [sentinelctl]
        args: [pod, set-options, --timeout=10s, --, {{ quote .Values.masterName }}]
        env:
        {{- /* A variable is read when its container starts. A volume would be as old as the pod. */}}
        - name: SENTINELD_POD_MASTER_OPTIONS
          valueFrom: {configMapKeyRef: {name: {{ $fullname }}-options, key: options, optional: true}}
        {{- include "sentineld.jobEnv" . | nindent 8 }}
        securityContext: {{ include "sentineld.securityContext" .Values.redis }}
        resources: {{ toJson .Values.nodes.resources }}
        volumeMounts: {{ include "sentineld.jobMounts" . | fromYamlArray | toJson }}
{{- end }}
