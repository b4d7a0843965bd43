{{/*
The validation of masterOptions. The nodes read these options only when they start, so a mistake must fail the
upgrade itself. test/chart compares the rules with those of the nodes.
*/}}

{{/* The options that are numbers, each with its minimum, and 0 if that value turns the option off. */}}
{{- define "sentineld.numberOptions" -}}
quorum: [1]
down-after-milliseconds: [1]
failover-timeout: [1]
parallel-syncs: [1]
master-reboot-down-after-period: [0]
primary-reboot-down-after-period: [0]
failover-cooldown: [0]
crash-after-milliseconds: [100, 0]
max-failover-loss-milliseconds: [0]
failback-after-milliseconds: [1000, 0]
{{- end }}

{{/* The other options, each with a regular expression and a description of its values. */}}
{{- define "sentineld.textOptions" -}}
{{- range list "fence" "restart-guard" "quarantine" "config-rewrite" }}
{{ . }}: ['yes|no|on|off', 'yes, no, on or off']
{{- end }}
{{- range list "auth-user" "auth-pass" "notification-script" "client-reconfig-script" }}
{{ . }}: ['[^[:cntrl:]]*', 'one line of text']
{{- end }}
keep-lost-writes: ['(yes|no|on|off)?', 'yes, no, on or off']
rename-command: ['\S+ +\S+', 'COMMAND NEWNAME']
sync-replication: ['yes|no|on|off|strict', 'off, on or strict']
announce-proxy: ['yes|no|on|off|([-._a-z0-9]+|\[[:.%a-z0-9]+\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])', 'yes, no or HOST:PORT']
home-zone: ['([a-z0-9][-._a-z0-9]{0,63})?', 'the name of a zone']
cross-zone-failover: ['auto|manual', 'auto or manual']
tls: ['(yes|no|on|off)?', 'yes or no']
{{- end }}

{{/* Fails unless the argument is a dictionary of valid options, with names in lower case and strings as values. */}}
{{- define "sentineld.checkMasterOptions" -}}
{{- $numbers := include "sentineld.numberOptions" . | fromYaml }}
{{- $texts := include "sentineld.textOptions" . | fromYaml }}
{{- range $option, $given := . }}
{{- /* A value may have the quotes of a configuration file. */}}
{{- $value := regexReplaceAll `^"(.*)"$` $given "${1}" }}
{{- if hasKey $numbers $option }}
{{- $limits := get $numbers $option }}{{ $n := atoi $value }}
{{- if not (and (regexMatch `^\+?[0-9]{1,10}$` $value) (le $n 2147483647) (or (ge $n (int (first $limits))) (eq $n (int (last $limits))))) }}
{{- fail (printf "masterOptions.%s: %q is not allowed; expected a whole number from %d to 2147483647%s" $option $value (int (first $limits)) (eq (len $limits) 2 | ternary ", or 0" "")) }}
{{- end }}
{{- else if hasKey $texts $option }}
{{- if not (regexMatch (printf "^(?i:%s)$" (first (get $texts $option))) $value) }}
{{- fail (printf "masterOptions.%s has an invalid value; expected %s" $option (last (get $texts $option))) }}
{{- end }}
{{- else }}
{{- fail (printf "masterOptions.%s is not an option of a master; the options are %s" $option (keys $numbers $texts | sortAlpha | join ", ")) }}
{{- end }}
{{- end }}
{{- end }}
