{{/* The only label has the release's name, so that no release selects another one's pods. */}}
{{- define "watchword.labels" -}}
{app.kubernetes.io/name: {{ .Release.Name | quote }}}
{{- end }}

{{- define "watchword.peers" -}}
{{- $count := int (.Values.peers | default .Values.replicas) }}
{{- if lt $count (int .Values.replicas) }}{{ fail "peers must be at least as many as replicas" }}{{ end }}
{{- range until (ternary 1 $count .Values.rehearsal) }}
{{- if . }},{{ end }}{{ $.Release.Name }}-{{ . }}.{{ $.Release.Name }}
{{- end }}
{{- end }}

{{/* Empty if the pods mount no volume for backups. */}}
{{- define "watchword.backupsClaim" -}}
{{- if .Values.rehearsal }}{{ .Values.backups.existingClaim }}
{{- else if .Values.backups.enabled }}{{ .Values.backups.existingClaim | default (print .Release.Name "-backups") }}
{{- end }}
{{- end }}
