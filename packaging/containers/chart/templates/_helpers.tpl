{{- define "watchword.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The only label has the site's name, so that no release selects another one's pods. */}}
{{- define "watchword.selector" -}}
{app.kubernetes.io/name: {{ include "watchword.name" . | quote }}}
{{- end }}

{{/* An object's metadata. The arguments are `root`, `name`, and optionally its own `labels` and `annotations`. */}}
{{- define "watchword.metadata" -}}
name: {{ .name }}
{{- with merge (dict) (.labels | default dict) .root.Values.commonLabels }}
labels: {{ toJson . }}
{{- end }}
{{- with merge (dict) (.annotations | default dict) .root.Values.commonAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "watchword.replicas" -}}
{{ ternary 1 (.Values.replicas | default 3) .Values.rehearsal }}
{{- end }}

{{/* Pods that are removed without `watchword leave` keep their votes, so forgotten values must not remove any. */}}
{{- define "watchword.refuseUnintendedShrinking" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "watchword.name" .) }}
{{- $running := dig "spec" "replicas" 0 $live | int }}
{{- $wanted := include "watchword.replicas" . | int }}
{{- if and (lt $wanted $running) (ne $wanted (int .Values.replicas)) }}
{{- $problem := printf "%d pods are running, and these values would leave %d." $running $wanted }}
{{- if .Values.rehearsal }}
{{- fail (print $problem " Install a rehearsal as a release of its own.") }}
{{- end }}
{{- $advice := printf "Pass the site's values file, or set replicas=%d." $running }}
{{- fail (print $problem " " $advice " To remove pods, follow the steps in docs/kubernetes.md.") }}
{{- end }}
{{- end }}

{{- define "watchword.peers" -}}
{{- $name := include "watchword.name" . }}
{{- $replicas := .Values.replicas | default 3 | int }}
{{- $count := .Values.peers | default $replicas | int }}
{{- if lt $count $replicas }}{{ fail "peers must be at least as many as replicas" }}{{ end }}
{{- range until (ternary 1 $count .Values.rehearsal) }}
{{- if . }},{{ end }}{{ $name }}-{{ . }}.{{ $name }}
{{- end }}
{{- end }}

{{/* Empty if the pods mount no volume for backups. */}}
{{- define "watchword.backupsClaim" -}}
{{- if .Values.rehearsal }}{{ .Values.backups.existingClaim }}
{{- else if .Values.backups.enabled }}
{{- .Values.backups.existingClaim | default (print (include "watchword.name" .) "-backups") }}
{{- end }}
{{- end }}

{{/* Empty if the pods use the namespace's default account. */}}
{{- define "watchword.serviceAccount" -}}
{{- $account := .Values.serviceAccount }}
{{- if $account.name }}{{ $account.name }}{{ else if $account.create }}{{ include "watchword.name" . }}{{ end }}
{{- end }}

{{/* Empty unless a controller publishes the pages. */}}
{{- define "watchword.hasWeb" -}}
{{- if and .Values.web.enabled (not .Values.rehearsal) }}true{{ end }}
{{- end }}

{{- define "watchword.podSecurityContext" -}}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.omitUserIds }}
{{- $context = merge $context (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- end }}
{{- /* Otherwise each start makes the shared backups group-writable. */}}
{{- $_ := set $context "fsGroupChangePolicy" "OnRootMismatch" }}
{{- /* This lets the web pages and the LDAP proxy use their standard ports without root. */}}
{{- $_ = set $context "sysctls" (list (dict "name" "net.ipv4.ip_unprivileged_port_start" "value" "0")) }}
{{- range $field, $value := .Values.podSecurityContext }}
{{- $_ = set $context $field $value }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{/* The ports that the Services publish, and that the NetworkPolicy admits, by their users. */}}
{{- define "watchword.ports" -}}
cluster:
  - {name: clients, port: 7400}
  - {name: nodes, port: 7401}
  - {name: containers, port: 7404}
gateways:
  - {name: radius, port: 1812, protocol: UDP}
  - {name: accounting, port: 1813, protocol: UDP}
  - {name: ldaps, port: 636}
  - {name: ldap, port: 389}
browsers:
  - {name: https, port: 443}
  - {name: http, port: 80} # for ACME
{{- end }}
