# Generated from the Helm chart by `make chart`. Replace the image with the name in your registry.
---
# Source: watchword/templates/disruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: watchword
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: "watchword"}

---
# Source: watchword/templates/backups.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: watchword-backups
  annotations: {"argocd.argoproj.io/sync-options":"Prune=false","helm.sh/resource-policy":"keep"}
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 20Gi}

---
# Source: watchword/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: watchword
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the containers must find each other before any of them is ready
  selector: {app.kubernetes.io/name: "watchword"}
  ports:
    - name: clients
      port: 7400
    - name: nodes
      port: 7401
    - name: containers
      port: 7404
---
# Source: watchword/templates/services.yaml
# For your own front ends. Don't put an Ingress before it that ends TLS; see docs/load-balancer.md.
apiVersion: v1
kind: Service
metadata:
  name: watchword-grpc
spec:
  selector: {app.kubernetes.io/name: "watchword"}
  ports:
    - {name: tls-grpc, port: 7400}
---
# Source: watchword/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: watchword-sign-in
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local # RADIUS identifies a gateway by its source address
  selector: {app.kubernetes.io/name: "watchword"}
  ports:
    - name: radius
      port: 1812
      protocol: UDP
    - name: accounting
      port: 1813
      protocol: UDP
    - name: ldaps
      port: 636
    - name: ldap
      port: 389
    - name: https
      port: 443
    - name: http
      port: 80

---
# Source: watchword/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: watchword
spec:
  serviceName: watchword
  replicas: 3
  podManagementPolicy: Parallel # no pod gets ready before all of them answer
  minReadySeconds: 15 # during an update, gives a pod's services time to start before the next pod stops
  selector:
    matchLabels: {app.kubernetes.io/name: "watchword"}
  template:
    metadata:
      labels: {"app.kubernetes.io/name":"watchword"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # they would add variables that begin with WATCHWORD_
      terminationGracePeriodSeconds: 90
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: "watchword"}
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
        sysctls:
        - name: net.ipv4.ip_unprivileged_port_start
          value: "0"
      containers:
        - name: watchword
          image: "watchword:latest"
          env:
            - name: WATCHWORD_PEERS
              value: watchword-0.watchword,watchword-1.watchword,watchword-2.watchword
            - {name: WATCHWORD_BACKUPS, value: /backups}
            - {name: WATCHWORD_CREATE_CLUSTER, value: "true"}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - name: WATCHWORD_CERTIFICATE_NAMES
              value: watchword-grpc,watchword-grpc.$(NAMESPACE),watchword-grpc.$(NAMESPACE).svc,watchword-grpc.$(NAMESPACE).svc.cluster.local
            - {name: TZ, value: "UTC"}
            - {name: WATCHWORD_WAIT_FOR_REPAIR, value: "true"}
          ports:
            - {name: metrics, containerPort: 7402}
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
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
          lifecycle:
            preStop: # controllers and load balancers learn of a pod's end with a delay
              exec: {command: [sleep, "5"]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: backups, mountPath: /backups}
            - {name: secrets, mountPath: /run/secrets/watchword, readOnly: true}
      volumes:
        - name: backups
          persistentVolumeClaim: {claimName: "watchword-backups"}
        - name: secrets
          secret: {secretName: "watchword", defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 5Gi}
