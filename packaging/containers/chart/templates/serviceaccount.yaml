{{- /* With the live site's values, a rehearsal uses the account that these name. */}}
{{- if and .Values.serviceAccount.create (not (and .Values.rehearsal .Values.serviceAccount.name)) }}
{{- $name := include "watchword.serviceAccount" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name "annotations" .Values.serviceAccount.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
