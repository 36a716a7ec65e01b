{{- include "watchword.refuseUnintendedShrinking" . }}
{{- $name := include "watchword.name" . }}
{{- $backups := include "watchword.backupsClaim" . }}
{{- $grpc := print $name "-grpc" }}
{{- $hasWeb := include "watchword.hasWeb" . }}
{{- $selector := include "watchword.selector" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name) | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ include "watchword.replicas" . }}
  podManagementPolicy: Parallel # no pod gets ready before all of them answer
  minReadySeconds: 15 # during an update, gives a pod's services time to start before the next pod stops
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata:
      labels: {{ merge (fromYaml $selector) .Values.podLabels .Values.commonLabels | toJson }}
      {{- with merge (dict) .Values.podAnnotations .Values.commonAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- with include "watchword.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false # they would add variables that begin with WATCHWORD_
      terminationGracePeriodSeconds: 90
      {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "topologySpreadConstraints" "affinity" }}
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
                  matchLabels: {{ $selector }}
      {{- end }}
      securityContext: {{- include "watchword.podSecurityContext" . | nindent 8 }}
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
            - {name: WATCHWORD_WAIT_FOR_REPAIR, value: "true"}
            {{- if $hasWeb }}
            - {name: WATCHWORD_WEB_TLS_DIR, value: /run/secrets/watchword-web}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
          {{- if and (or $hasWeb .Values.loadBalancer.enabled) (not .Values.rehearsal) }}
          lifecycle:
            preStop: # controllers and load balancers learn of a pod's end with a delay
              exec: {command: [sleep, "5"]}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $backups }}
            - {name: backups, mountPath: /backups{{ if .Values.rehearsal }}, readOnly: true{{ end }}}
            {{- end }}
            - {name: secrets, mountPath: /run/secrets/watchword, readOnly: true}
            {{- if $hasWeb }}
            - {name: web-tls, mountPath: /run/secrets/watchword-web, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if $backups }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote $backups }}{{ if .Values.rehearsal }}, readOnly: true{{ end }}}
        {{- end }}
        - name: secrets
          secret: {secretName: {{ quote .Values.existingSecret }}, defaultMode: 0440}
        {{- if $hasWeb }}
        - name: web-tls
          secret:
            secretName: {{ required "web.tlsSecret must name the Secret with the certificate" .Values.web.tlsSecret | quote }}
            defaultMode: 0440
            optional: true # sign-ins over gRPC don't wait for a certificate
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.data.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.data.size }}}
