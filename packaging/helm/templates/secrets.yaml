{{- /*
Each Secret is generated once, and read back by later upgrades. Like the volumes, it outlives the release: a rollback
to a revision without it must not delete it.
*/}}
{{- range $secret := list (list "cluster" "secret" .Values.clusterSecret) (list "admin" "password" .Values.adminSecret) }}
{{- $name := printf "%s-%s" $.Release.Name (index $secret 0) }}
{{- $key := index $secret 1 }}
{{- if not (index $secret 2) }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}, annotations: {helm.sh/resource-policy: keep}}
data:
  {{ $key }}: {{ lookup "v1" "Secret" $.Release.Namespace $name | dig "data" $key (randAlphaNum 40 | b64enc) }}
{{- end }}
{{- end }}

{{- if or (include "oncemq.hasClients" .) (.Values.tls).clientCA }}
{{- $name := printf "%s-clients" .Release.Name }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if not $data }}
{{- /* The CA's key is discarded, so it can sign no other client. */}}
{{- $ca := genCA (printf "%s clients" .Release.Name) 3650 }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) }}
{{- range $user := list "admin" "oncemq-monitor" }}
{{- $client := genSignedCert $user nil (list $user) 3650 $ca }}
{{- $data = merge $data (dict (print $user ".crt") (b64enc $client.Cert) (print $user ".key") (b64enc $client.Key)) }}
{{- end }}
{{- end }}
{{- $trusted := print (get $data "ca.crt" | b64dec) ((.Values.tls).clientCA | default "") }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}, annotations: {helm.sh/resource-policy: keep}}
data: {{ set $data "trusted.crt" (b64enc $trusted) | toJson }}
{{- end }}
