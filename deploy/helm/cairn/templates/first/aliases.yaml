{{- /* Helm renders deeper files first, and shares .Release among all charts. So each alias of this chart learns of the others. */}}
{{- $aliases := .Release.cairnAliases | default dict }}
{{- $_ := set .Release "cairnAliases" (set $aliases .Chart.Name .) }}
