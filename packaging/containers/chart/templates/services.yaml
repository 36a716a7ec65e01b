{{- if not .Values.rehearsal }}
{{- $name := include "watchword.name" . }}
{{- $ports := include "watchword.ports" . | fromYaml }}
apiVersion: v1
kind: Service
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the containers must find each other before any of them is ready
  selector: {{ include "watchword.selector" . }}
  ports: {{- toYaml $ports.cluster | nindent 4 }}
---
# For your own front ends. Don't put an Ingress before it that ends TLS; see docs/load-balancer.md.
apiVersion: v1
kind: Service
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" (print $name "-grpc")) | nindent 2 }}
spec:
  selector: {{ include "watchword.selector" . }}
  ports:
    - {name: tls-grpc, port: 7400}
{{- $signIn := .Values.loadBalancer }}
{{- if $signIn.enabled }}
{{- $type := $signIn.type }}
{{- $offered := $ports.gateways }}
{{- if not (include "watchword.hasWeb" .) }}
{{- $offered = concat $offered $ports.browsers }}
{{- else if or (has "https" $signIn.ports) (has "http" $signIn.ports) }}
{{- fail "with web.enabled, only the controller reaches the pages: remove https and http from loadBalancer.ports" }}
{{- end }}
{{- if and (ne $type "LoadBalancer") (or $signIn.class $signIn.sourceRanges) }}
{{- fail "loadBalancer.class and loadBalancer.sourceRanges apply only to the type LoadBalancer" }}
{{- end }}
{{- $published := list }}
{{- range $offered }}
{{- if or (not $signIn.ports) (has .name $signIn.ports) }}{{ $published = append $published . }}{{ end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" (print $name "-sign-in") "annotations" $signIn.annotations) | nindent 2 }}
spec:
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  externalTrafficPolicy: Local # RADIUS identifies a gateway by its source address
  {{- end }}
  {{- with $signIn.class }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $signIn.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if $signIn.publishNotReadyAddresses }}
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{ include "watchword.selector" . }}
  ports: {{- toYaml $published | nindent 4 }}
{{- end }}
{{- end }}
