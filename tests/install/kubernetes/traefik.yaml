# Traefik with the labels and the behavior of its own chart. Watchword's image only provides a root file system for it.
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: traefik}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: traefik, namespace: traefik}]
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: traefik}
spec: {controller: traefik.io/ingress-controller}
---
apiVersion: v1
kind: Service
metadata: {name: traefik, namespace: traefik}
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: traefik}
  ports: [{name: web, port: 80, targetPort: 8000}, {name: websecure, port: 443, targetPort: 8443}]
---
apiVersion: v1
kind: Pod
metadata: {name: traefik, namespace: traefik, labels: {app.kubernetes.io/name: traefik}}
spec:
  serviceAccountName: traefik
  terminationGracePeriodSeconds: 1
  containers:
    - name: traefik
      image: watchword:new
      command:
        - /program/traefik
        - --global.checknewversion=false
        - --global.sendanonymoususage=false
        - --entrypoints.web.address=:8000
        - --entrypoints.websecure.address=:8443
        - --entrypoints.websecure.http.tls=true
        - --providers.kubernetesingress
        - --providers.kubernetescrd
      env:
        - {name: SSL_CERT_FILE, value: /authority/ca.pem} # the test's CA stands for a public one
        - {name: KUBERNETES_SERVICE_HOST, value: 10.244.0.1} # the API server's certificate has only this address
        - {name: KUBERNETES_SERVICE_PORT, value: "6443"}
      readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}
      volumeMounts:
        - {name: program, mountPath: /program}
        - {name: authority, mountPath: /authority}
  volumes:
    - {name: program, hostPath: {path: PROGRAM_FOLDER}}
    - {name: authority, configMap: {name: authority}}
