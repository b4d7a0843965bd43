{{/*
Names, labels and settings that several templates share.

A template's argument is the root context, unless its comment shows a list. COMPONENT is "nodes" or
"redis", for labels and pod metadata also "backup", and for labels also "options".

`helm upgrade --reuse-values` uses the values.yaml of the installed chart, so any value that the
previous release did not have may be absent. Read it as (.Values.a).b, and repeat its default in the template.
*/}}

{{/*
Sets the values that sharedNodes.release implies. Every template file begins with it, because Helm does not
define the order in which they are rendered.
*/}}
{{- define "sentineld.normalizeValues" -}}
{{- if not .Values.sharedNodes }}
{{- fail "the value sharedNodes is missing, probably because --reuse-values has kept the values of an older chart; use --reset-then-reuse-values" }}
{{- end }}
{{- if include "sentineld.sharedNodes" . }}
{{- if not (and .Values.redis.enabled .Values.sharedNodes.proxyPort) }}
{{- fail "sharedNodes.release needs redis.enabled=true, and a sharedNodes.proxyPort that no other group on those nodes uses" }}
{{- end }}
{{- $_ := set .Values.nodes "enabled" false }}
{{- if eq .Values.masterName "mymaster" }}{{ $_ := set .Values "masterName" (include "sentineld.fullname" .) }}{{ end }}
{{- end }}
{{- end }}

{{/* The prefix of the object names of the shared nodes, or empty if the release does not use shared nodes. */}}
{{- define "sentineld.sharedNodes" }}{{ with .Values.sharedNodes.release }}{{ $.Values.sharedNodes.fullname | default . }}{{ end }}{{ end }}

{{/* The labels that select the pods of this release's own or shared nodes. */}}
{{- define "sentineld.nodesSelector" -}}
{{- if include "sentineld.sharedNodes" . -}}
{app.kubernetes.io/instance: {{ quote .Values.sharedNodes.release }}, app.kubernetes.io/component: nodes}
{{- else }}{{ include "sentineld.labels" (list . "nodes") }}{{ end }}
{{- end }}

{{/* The source of a Secret volume that has the nodes' password in the file "password". */}}
{{- define "sentineld.nodesPassword" -}}
{{- $name := include "sentineld.secret" . }}{{ $key := include "sentineld.secretKey" (list . "password") }}
{{- with include "sentineld.sharedNodes" . }}
{{- $name = $.Values.sharedNodes.existingSecret | default (printf "%s-sentineld" .) }}
{{- $key = $.Values.sharedNodes.existingSecretPasswordKey | default "password" }}
{{- end -}}
{secretName: {{ quote $name }}, defaultMode: 0440, items: [{key: {{ quote $key }}, path: password}]}
{{- end }}

{{/*
The key of the nodes' administrator. It is optional, because the administrator also has a password that the pods derive
from the cluster secret. The nodes decide whether to limit the default user, because a template cannot tell an
installation from an upgrade under `helm template`.
*/}}
{{- define "sentineld.adminKey" }}sentineld-admin-password{{ end }}

{{/* The volume, the mount and the variable with which sentinelctl authenticates as that administrator. */}}
{{- define "sentineld.adminVolume" -}}
{{- $name := (include "sentineld.nodesPassword" . | fromYaml).secretName }}
{{- $admin := include "sentineld.adminKey" . }}
{{- $cluster := empty (include "sentineld.sharedNodes" .) | ternary (include "sentineld.secretKey" (list . "cluster-secret")) "cluster-secret" -}}
{name: sentineld-admin, secret: {secretName: {{ quote $name }}, optional: true, defaultMode: 0440, items: [{key: {{ $admin }}, path: {{ $admin }}}, {key: {{ quote $cluster }}, path: cluster-secret}]}}
{{- end }}
{{- define "sentineld.adminMount" }}{name: sentineld-admin, mountPath: /sentineld-admin}{{ end }}
{{- define "sentineld.adminEnv" }}{name: SENTINELD_POD_ADMIN_DIR, value: /sentineld-admin}{{ end }}

{{/* The options of the master as a JSON object of strings, including those that the value synchronous implies. */}}
{{- define "sentineld.masterOptions" -}}
{{- $options := dict }}
{{- if .Values.synchronous }}{{ $options = dict "sync-replication" "on" "announce-proxy" "yes" }}{{ end }}
{{- range $option, $value := .Values.masterOptions }}
{{- $_ := set $options (lower $option) (kindIs "float64" $value | ternary (int64 $value) $value | toString) }}
{{- end }}
{{- if hasKey $options "replicate-users" }}
{{- fail "masterOptions must not have replicate-users, because the chart manages the Redis users itself: remove the option" }}
{{- end }}
{{- include "sentineld.checkMasterOptions" $options }}
{{- toJson $options }}
{{- end }}

{{/*
The prefix of all object names. It does not depend on the chart's alias, because existing releases
that use an alias would get new, empty volumes.
*/}}
{{- define "sentineld.fullname" -}}
{{- $name := .Values.fullnameOverride | default (list .Release.Name .Values.nameOverride | compact | join "-") }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,45}$" $name) }}
{{- fail (printf "%q is used in Service and pod names, so it must start with a letter, contain no dots, and be at most 46 characters long; change the release name or set fullnameOverride" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "sentineld.domain" }}{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}

{{/* (list ROOT [COMPONENT]): labels. They are also the selectors, which are immutable. */}}
{{- define "sentineld.labels" -}}
{{- $root := first . }}
{{- $name := coalesce $root.Values.nameOverride $root.Values.fullnameOverride "sentineld" -}}
{app.kubernetes.io/name: {{ quote $name }}, app.kubernetes.io/instance: {{ quote $root.Release.Name }}{{ range rest . }}, app.kubernetes.io/component: {{ . }}{{ end }}}
{{- end }}

{{/*
(list ROOT COMPONENT): fails if another alias of this chart uses the same StatefulSet name or
selector. A subchart cannot read the values of other subcharts, so each alias records its name and
selector in .Release, a map that all subcharts share.
*/}}
{{- define "sentineld.checkAliases" -}}
{{- $root := first . }}
{{- range list (printf "%s-%s" (include "sentineld.fullname" $root) (last .)) (include "sentineld.labels" .) }}
{{- $key := print "sentineld " . }}
{{- $owner := get $root.Release $key | default $root.Template.BasePath }}
{{- if ne $owner $root.Template.BasePath }}
{{- fail (printf "%s and %s both use %s; give each new alias its own nameOverride or fullnameOverride, and do not rename an alias that is already installed" (dir $owner) (dir $root.Template.BasePath) .) }}
{{- end }}
{{- $_ := set $root.Release $key $owner }}
{{- end }}
{{- end }}

{{/* "true" if the default user has a password, and empty otherwise. */}}
{{- define "sentineld.auth" }}{{ if dig "enabled" true .Values.auth }}true{{ end }}{{ end }}

{{/* The name of the user's own Secret, or empty if the chart generates the Secret. */}}
{{- define "sentineld.existingSecret" }}{{ .Values.auth.existingSecret | default .Values.existingSecret | default "" }}{{ end }}

{{- define "sentineld.secret" }}{{ include "sentineld.existingSecret" . | default (printf "%s-sentineld" (include "sentineld.fullname" .)) }}{{ end }}

{{/* (list ROOT KEY): the actual name of a key, such as "password". Only an existing Secret can use other names. */}}
{{- define "sentineld.secretKey" -}}
{{- $root := first . }}{{ $auth := $root.Values.auth }}{{ $names := dict }}
{{- if include "sentineld.existingSecret" $root }}
{{- $names = dict "password" $auth.existingSecretPasswordKey "cluster-secret" $auth.existingSecretClusterSecretKey }}
{{- range $user, $key := $auth.existingSecretUserKeys }}{{ $_ := set $names (print "password-" $user) $key }}{{ end }}
{{- end }}
{{- get $names (last .) | default (last .) }}
{{- end }}

{{/* (list ROOT KEY): the valueFrom field of an environment variable. */}}
{{- define "sentineld.fromSecret" -}}
{secretKeyRef: {name: {{ include "sentineld.secret" (first .) | quote }}, key: {{ include "sentineld.secretKey" . | quote }}}}
{{- end }}

{{/* The gRPC addresses of the nodes that monitor this release's Redis, separated by commas. */}}
{{- define "sentineld.endpoints" -}}
{{- $fullname := include "sentineld.fullname" . }}
{{- $domain := include "sentineld.domain" . }}
{{- $endpoints := .Values.redis.endpoints }}
{{- $shared := include "sentineld.sharedNodes" . }}
{{- if or .Values.nodes.enabled $shared }}
{{- $nodes := $shared | default $fullname }}
{{- /* List both the Service, which may route to a failed host, and pod names, which may resolve to old addresses. */}}
{{- $endpoints = list (printf "%s-sentinel.%s:26479" $nodes $domain) }}
{{- range until (min 3 .Values.nodes.replicas | int) }}
{{- $endpoints = append $endpoints (printf "%s-nodes-%d.%s-nodes.%s:26479" $nodes . $nodes $domain) }}
{{- end }}
{{- else if or (not $endpoints) (and (include "sentineld.auth" .) (not (include "sentineld.existingSecret" .))) }}
{{- fail "with nodes.enabled=false, external sentineld nodes must monitor this Redis: set sharedNodes.release, or list them in redis.endpoints and provide their password in existingSecret" }}
{{- end }}
{{- join "," $endpoints }}
{{- end }}

{{/* The TLS directives that Redis and sentineld share. The argument is the port. */}}
{{- define "sentineld.tls" -}}
port 0
tls-port {{ . }}
tls-cert-file /tls/tls.crt
tls-key-file /tls/tls.key
tls-ca-cert-file /tls/ca.crt
tls-auth-clients no
tls-replication yes
{{- end }}
