{{- if and .Values.podMonitor.enabled (not .Values.rehearsal) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  selector:
    matchLabels: {{ include "watchword.labels" . }}
  podMetricsEndpoints:
    - port: metrics
      relabelings: [{targetLabel: job, replacement: watchword}] # as docs/alerts.yml expects
{{- end }}
