{{- $name := include "oncemq.tlsSecret" . }}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace }}
{{- $pods := printf "*.%s" (include "oncemq.domain" .) }}
{{- $names := list .Release.Name $service (print $service ".svc") (print $service ".svc.cluster.local") $pods (print $pods ".cluster.local") "localhost" }}
{{- $addresses := list }}
{{- range (.Values.tls).extraNames }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}

{{- if (.Values.tls).issuerRef }}
{{- if .Values.tlsSecret }}{{ fail "tlsSecret and tls.issuerRef exclude each other" }}{{ end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: {{ .Release.Name }}}
spec:
  secretName: {{ $name }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  dnsNames: {{ toJson $names }}
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}

{{- else if include "oncemq.generatesCertificate" . }}
{{- /* The CA is generated once. It signs a new certificate whenever the names change, so clients keep trusting it. */}}
{{- $caName := printf "%s-ca" .Release.Name }}
{{- $ca := dict }}
{{- with (lookup "v1" "Secret" .Release.Namespace $caName).data }}
{{- $ca = buildCustomCert (get . "ca.crt") (get . "ca.key") }}
{{- else }}
{{- $ca = genCA (printf "%s CA" $service) 3650 }}
{{- end }}
{{- $digest := list $names $addresses $ca.Cert | toJson | sha256sum }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $data := $existing.data }}
{{- if ne $digest (dig "metadata" "annotations" "checksum/names" "" $existing) }}
{{- $new := genSignedCert .Release.Name $addresses $names 3650 $ca }}
{{- $data = dict "tls.crt" (b64enc $new.Cert) "tls.key" (b64enc $new.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {name: {{ $caName }}, annotations: {helm.sh/resource-policy: keep}}
data: {ca.crt: {{ b64enc $ca.Cert }}, ca.key: {{ b64enc $ca.Key }}}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}, annotations: {helm.sh/resource-policy: keep, checksum/names: {{ quote $digest }}}}
type: kubernetes.io/tls
data: {{ toJson $data }}
---
# Clients mount this, so that they need no access to a Secret.
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $caName }}}
data: {ca.crt: {{ quote $ca.Cert }}}
{{- end }}
