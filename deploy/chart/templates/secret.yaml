{{- if not .Values.existingSecret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "sentineld.secret" .)).data | default dict }}
{{- $keys := list "password" "cluster-secret" }}
{{- range $user, $_ := .Values.users }}{{ $keys = append $keys (printf "password-%s" $user) }}{{ end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "sentineld.secret" . }}
  labels: {{ include "sentineld.labels" (list .) }}
  # The volumes outlive the release, and the nodes' state on them holds the password.
  annotations: {helm.sh/resource-policy: keep}
data:
  {{- range $keys }}
  {{ . }}: {{ index $old . | default (randAlphaNum 40 | b64enc) }}
  {{- end }}
{{- end }}
