{{- if not .Values.rehearsal }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" (include "watchword.name" .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "watchword.selector" . }}
{{- end }}
