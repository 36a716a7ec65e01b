{{- $backups := include "watchword.backupsClaim" . }}
{{- $grpc := print .Release.Name "-grpc" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ ternary 1 .Values.replicas .Values.rehearsal }}
  podManagementPolicy: Parallel # no pod gets ready before all of them answer
  minReadySeconds: 15 # during an update, gives a pod's services time to start before the next pod stops
  selector:
    matchLabels: {{ include "watchword.labels" . }}
  template:
    metadata:
      labels: {{ include "watchword.labels" . }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # they would add variables that begin with WATCHWORD_
      terminationGracePeriodSeconds: 90
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "affinity" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "watchword.labels" . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch # otherwise each start makes the shared backups group-writable
        seccompProfile: {type: RuntimeDefault}
        sysctls: # lets the web pages and the LDAP proxy use their standard ports without root
          - {name: net.ipv4.ip_unprivileged_port_start, value: "0"}
      containers:
        - name: watchword
          image: {{ quote .Values.image }}
          {{- with .Values.imagePullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          env:
            - name: WATCHWORD_PEERS
              value: {{ include "watchword.peers" . }}
            {{- if and $backups (not .Values.rehearsal) }}
            - {name: WATCHWORD_BACKUPS, value: /backups}
            {{- end }}
            - {name: WATCHWORD_CREATE_CLUSTER, value: {{ and .Values.createCluster (not .Values.rehearsal) | quote }}}
            {{- if .Values.nextKey }}
            - {name: WATCHWORD_NEXT_KEK_FILE, value: /run/secrets/watchword/next-kek}
            {{- end }}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - name: WATCHWORD_CERTIFICATE_NAMES
              value: {{ $grpc }}{{ range list "" ".svc" ".svc.cluster.local" }},{{ $grpc }}.$(NAMESPACE){{ . }}{{ end }}
            - {name: TZ, value: {{ quote .Values.timeZone }}}
          ports:
            - {name: metrics, containerPort: 7402}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            failureThreshold: 43200  # more data takes longer, and a start that is stuck ends by itself
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $backups }}
            - {name: backups, mountPath: /backups{{ if .Values.rehearsal }}, readOnly: true{{ end }}}
            {{- end }}
            - {name: secrets, mountPath: /run/secrets/watchword, readOnly: true}
      volumes:
        {{- if $backups }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote $backups }}{{ if .Values.rehearsal }}, readOnly: true{{ end }}}
        {{- end }}
        - name: secrets
          secret: {secretName: {{ quote .Values.existingSecret }}, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.data.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.data.size }}}
