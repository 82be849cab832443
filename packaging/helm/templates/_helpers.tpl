{{/*
"helm upgrade --reuse-values" replaces values.yaml by the defaults of the installed chart. Every template must
therefore also work without the values that an earlier chart lacked, and repeats their defaults where they matter.
*/}}

{{/* The labels of the broker's pods. A StatefulSet's selector is immutable, so these can never change. */}}
{{- define "oncemq.labels" -}}
{{ dict "app.kubernetes.io/name" "oncemq" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{- define "oncemq.jobLabels" -}}
{{ dict "app.kubernetes.io/name" "oncemq-job" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{/* A map for labels or annotations. --set makes numbers and booleans, and Kubernetes takes only strings. */}}
{{- define "oncemq.strings" -}}
{{- $all := dict }}
{{- range $key, $value := . }}{{ $_ := set $all $key (include "oncemq.text" $value) }}{{ end }}
{{- toJson $all }}
{{- end }}

{{/* A value as text. Go would print a large number with an exponent, and a list in brackets. */}}
{{- define "oncemq.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else if kindIs "slice" . }}{{ join "," . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* The DNS domain of the pods' names. */}}
{{- define "oncemq.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The pods' DNS names, separated by commas. */}}
{{- define "oncemq.hosts" -}}
{{- range $i := until (.Values.replicas | default 3 | int) }}
{{- if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.{{ include "oncemq.domain" $ }}
{{- end }}
{{- end }}

{{/* The setting "memory" in bytes, or nothing if the resources name no memory. */}}
{{- define "oncemq.memory" -}}
{{- $resources := .Values.resources | default dict }}
{{- with ($resources.limits).memory | default ($resources.requests).memory }}
{{- $text := include "oncemq.text" . }}
{{- $unit := regexFind "[A-Za-z]*$" $text }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- if not (hasKey $units $unit) }}{{ fail (printf "resources: %s is not an amount of memory, such as 2Gi" $text) }}{{ end }}
{{- mulf (trimSuffix $unit $text) (get $units $unit) 0.75 | int64 }}
{{- end }}
{{- end }}

{{/*
The name of the Secret with the nodes' certificate. The default of tlsSecret used to be oncemq-tls, so a Secret of that
name is used if it exists, unless this release already has a generated certificate.
*/}}
{{- define "oncemq.tlsSecret" -}}
{{- $generated := printf "%s-certificate" .Release.Name }}
{{- if (.Values.tls).issuerRef }}{{ .Release.Name }}-issued
{{- else if .Values.tlsSecret }}{{ .Values.tlsSecret }}
{{- else if lookup "v1" "Secret" .Release.Namespace $generated }}{{ $generated }}
{{- else if lookup "v1" "Secret" .Release.Namespace "oncemq-tls" }}oncemq-tls
{{- else }}{{ $generated }}
{{- end }}
{{- end }}

{{/* Not empty if the chart generates the nodes' certificate. */}}
{{- define "oncemq.generatesCertificate" -}}
{{ if and (not .Values.tlsSecret) (eq (include "oncemq.tlsSecret" .) (printf "%s-certificate" .Release.Name)) }}true{{ end }}
{{- end }}

{{/* Not empty if a job or Prometheus logs in with one of the chart's client certificates. */}}
{{- define "oncemq.hasClients" -}}
{{ if or .Values.definitions (.Values.backup).schedule (.Values.serviceMonitor).enabled }}true{{ end }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "oncemq.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
{{- with .Values.nodeSelector }}
nodeSelector: {{ include "oncemq.strings" . }}
{{- end }}
{{- range $field := list "imagePullSecrets" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "oncemq.container" -}}
image: {{ .Values.image | default (printf "oncemq:%s" .Chart.AppVersion | replace "+" "_") | quote }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{/*
The fields of a job's container, which calls the admin API as the user admin. It trusts the nodes' certificate itself,
because a given Secret may lack the CA.
*/}}
{{- define "oncemq.jobContainer" -}}
{{ include "oncemq.container" . }}
env:
  - {name: ONCEMQ_ADMIN_CA, value: /job/nodes.crt}
  - {name: ONCEMQ_ADMIN_CERT, value: /job/admin.crt}
  - {name: ONCEMQ_ADMIN_KEY, value: /job/admin.key}
resources: {requests: {cpu: 100m, memory: 128Mi}}
volumeMounts: [{name: job, mountPath: /job}, {name: files, mountPath: /files}]
workingDir: /files
{{- end }}

{{- define "oncemq.jobVolume" -}}
name: job
projected:
  defaultMode: 0440
  sources:
    - secret: {name: {{ include "oncemq.tlsSecret" . | quote }}, items: [{key: tls.crt, path: nodes.crt}]}
    - secret: {name: {{ .Release.Name }}-clients, items: [{key: admin.crt, path: admin.crt}, {key: admin.key, path: admin.key}]}
{{- end }}

{{/* The flag with which a job uses any node that is ready. */}}
{{- define "oncemq.adminFlag" -}}
--admin=https://{{ include "oncemq.hosts" . | replace "," ":8162," }}:8162
{{- end }}
