{{- include "sentineld.normalizeValues" . }}
{{- $options := include "sentineld.masterOptions" . | fromJson }}
{{- if and .Values.enforceMasterOptions (not .Values.redis.enabled) }}
{{- fail "enforceMasterOptions=true sets the options of this release's master, but redis.enabled is false; set it in the release that deploys Redis" }}
{{- end }}
{{- if and .Values.enforceMasterOptions $options }}
{{- $fullname := include "sentineld.fullname" . }}
{{- $labels := include "sentineld.labels" (list . "options") }}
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
      {{- if not .Values.nodes.enabled }}
      initContainers: [{{ include "sentineld.checkGroup" . | fromYaml | toJson }}]
      {{- end }}
      containers:
      - name: options
        {{- include "sentineld.image" .Values.nodes | nindent 8 }}
        command: [sentinelctl]
        args:
        - set
        - --timeout=30s
        - --
        - {{ quote .Values.masterName }}
        {{- range $option, $value := $options }}
        - {{ printf "%s=%s" $option $value | quote }}
        {{- end }}
        env:
        {{- include "sentineld.jobEnv" . | nindent 8 }}
        securityContext: {{ include "sentineld.securityContext" .Values.redis }}
        resources: {{ toJson .Values.nodes.resources }}
        volumeMounts: {{ include "sentineld.jobMounts" . | fromYamlArray | toJson }}
{{- end }}
