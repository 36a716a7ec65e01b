{{- if include "watchword.hasWeb" . }}
{{- $name := print (include "watchword.name" .) "-web" }}
{{- $ports := include "watchword.ports" . | fromYaml }}
{{- $web := .Values.web }}
{{- if not $web.allowFrom }}{{ fail "web.allowFrom must name your Ingress controller; see docs/kubernetes.md" }}{{ end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name "annotations" $web.annotations) | nindent 2 }}
spec:
  selector: {{ include "watchword.selector" . }}
  ports:
    - {name: https, port: 443, appProtocol: https}
---
# The pages trust X-Forwarded-For from the controller's network, where any other pod could forge it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ include "watchword.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - from: {{ toJson $web.allowFrom }}
      ports:
        - {port: 443, protocol: TCP}
    # A policy blocks every port that it doesn't list.
    - ports:
        - {port: 7402, protocol: TCP} # metrics and probes
        {{- range concat $ports.cluster $ports.gateways }}
        - {port: {{ .port }}, protocol: {{ .protocol | default "TCP" }}}
        {{- end }}
{{- if $web.ingress.enabled }}
{{- $host := required "web.ingress.host must have the host name of the pages" $web.ingress.host }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "watchword.metadata" (dict "root" . "name" $name "annotations" $web.ingress.annotations) | nindent 2 }}
spec:
  {{- with $web.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - {hosts: [{{ quote $host }}], secretName: {{ quote $web.tlsSecret }}}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ $name }}, port: {name: https}}
{{- end }}
{{- else if and .Values.web.ingress.enabled (not .Values.rehearsal) }}
{{- fail "web.ingress.enabled needs web.enabled" }}
{{- end }}
