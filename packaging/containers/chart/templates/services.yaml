{{- if not .Values.rehearsal }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the containers must find each other before any of them is ready
  selector: {{ include "watchword.labels" . }}
  ports:
    - {name: clients, port: 7400}
    - {name: nodes, port: 7401}
    - {name: containers, port: 7404}
---
# For your own front ends. Don't put an Ingress before it that ends TLS; see docs/load-balancer.md.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-grpc
spec:
  selector: {{ include "watchword.labels" . }}
  ports:
    - {name: tls-grpc, port: 7400}
{{- if .Values.loadBalancer.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-sign-in
  {{- with .Values.loadBalancer.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local # RADIUS identifies a gateway by its source address
  selector: {{ include "watchword.labels" . }}
  ports:
    - {name: radius, port: 1812, protocol: UDP}
    - {name: accounting, port: 1813, protocol: UDP}
    - {name: ldaps, port: 636}
    - {name: ldap, port: 389}
    - {name: https, port: 443}
    - {name: http, port: 80} # for ACME
{{- end }}
{{- end }}
