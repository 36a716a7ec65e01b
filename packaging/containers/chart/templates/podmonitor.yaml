{{- if and .Values.podMonitor.enabled (not .Values.rehearsal) }}
{{- $name := include "watchword.name" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name "labels" .Values.podMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{ include "watchword.selector" . }}
  podMetricsEndpoints:
    - port: metrics
      relabelings: [{targetLabel: job, replacement: watchword}] # as docs/alerts.yml expects
{{- end }}
