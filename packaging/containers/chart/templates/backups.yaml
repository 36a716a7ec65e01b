{{- $name := include "watchword.backupsClaim" . }}
{{- if and $name (not .Values.backups.existingClaim) }}
{{- $kept := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false" }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name "annotations" $kept) | nindent 2 }}
spec:
  accessModes: [ReadWriteMany]
  {{- with .Values.backups.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ .Values.backups.size }}}
{{- end }}
