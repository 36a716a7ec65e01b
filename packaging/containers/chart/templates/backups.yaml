{{- if and (include "watchword.backupsClaim" .) (not .Values.backups.existingClaim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "watchword.backupsClaim" . }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteMany] # with Azure Files, mount with dir_mode=0750,file_mode=0640,uid=10001
  {{- with .Values.backups.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ .Values.backups.size }}}
{{- end }}
