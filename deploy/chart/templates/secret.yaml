{{- include "sentineld.normalizeValues" . }}
{{- if not (include "sentineld.existingSecret" .) }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "sentineld.secret" .)).data | default dict }}
{{- $keys := list "cluster-secret" }}
{{- if or (include "sentineld.auth" .) $old.password }}{{ $keys = append $keys "password" }}{{ end }}
{{- /*
Only a new installation gets the administrator's key, because the key limits the default user of an older cluster too.
`helm template` renders an upgrade as an installation. It has no cluster access, so its lookup returns nothing, not even an empty list.
*/}}
{{- $admin := include "sentineld.adminKey" . }}
{{- $isNew := and .Release.IsInstall (not $old) .Values.nodes.enabled (include "sentineld.auth" .) (lookup "v1" "Secret" .Release.Namespace "") }}
{{- if or $isNew (hasKey $old $admin) }}{{ $keys = append $keys $admin }}{{ end }}
{{- range $user, $_ := .Values.users }}{{ $keys = append $keys (printf "password-%s" $user) }}{{ end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "sentineld.secret" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "sentineld.labels" (list .) }}
  # The volumes outlive the release, and the nodes' state on them contains the password.
  annotations: {helm.sh/resource-policy: keep}
data:
  {{- range $keys }}
  {{ . }}: {{ index $old . | default (randAlphaNum 40 | b64enc) }}
  {{- end }}
{{- end }}
