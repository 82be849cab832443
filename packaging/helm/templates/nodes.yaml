{{- $labels := dict "app.kubernetes.io/name" "oncemq" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- $replicas := .Values.replicas | default 3 | int }}
{{- if not (has $replicas (list 3 5)) }}{{ fail "replicas must be 3 or 5" }}{{ end }}
{{- $host := printf "$(ONCEMQ_NAME).%s-nodes.%s.svc" .Release.Name .Release.Namespace -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ .Release.Name }}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $labels }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ .Release.Name }}}
spec:
  replicas: {{ $replicas }}
  serviceName: {{ .Release.Name }}-nodes
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata: {labels: {{ $labels }}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
      {{- if .Values.spread }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
      {{- end }}
      containers:
        - name: oncemq
          image: {{ required "set image to one built from packaging/Containerfile" .Values.image | quote }}
          args:
            - serve
            {{- range $name, $value := .Values.settings }}
            - {{ printf "--set=%s=%v" $name $value | quote }}
            {{- end }}
          env:
            - {name: ONCEMQ_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ONCEMQ_LISTEN_TLS, value: "0.0.0.0:5671"}
            - {name: ONCEMQ_ADMIN_TLS, value: "0.0.0.0:8162"}
            - {name: ONCEMQ_PEER_LISTEN, value: "0.0.0.0:5673"}
            - {name: ONCEMQ_ADVERTISE_TLS, value: "{{ $host }}:5671"}
            - {name: ONCEMQ_ADVERTISE_PEER, value: "{{ $host }}:5673"}
            - {name: ONCEMQ_TLS_CERT, value: /tls/tls.crt}
            - {name: ONCEMQ_TLS_KEY, value: /tls/tls.key}
            - {name: ONCEMQ_JOIN_TOKEN_FILE, value: "/join/$(ONCEMQ_NAME)"}
            {{- if or .Values.bootstrap .Values.found }}
            - {name: ONCEMQ_BOOTSTRAP, value: {{ .Release.Name }}-0}
            {{- end }}
          ports: [{name: amqps, containerPort: 5671}, {name: peer, containerPort: 5673}, {name: admin, containerPort: 8162}]
          startupProbe: {httpGet: {path: /startupz, port: admin, scheme: HTTPS}, periodSeconds: 2, failureThreshold: 900}
          readinessProbe: {httpGet: {path: /readyz, port: admin, scheme: HTTPS}, periodSeconds: 2}
          livenessProbe: {httpGet: {path: /livez, port: admin, scheme: HTTPS}, timeoutSeconds: 5, failureThreshold: 12}
          lifecycle: {preStop: {exec: {command: [oncemq, cluster, drain, --over, 5s, --timeout, 20s]}}}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources: {{ toJson .Values.resources }}
          volumeMounts: [{name: data, mountPath: /data}, {name: tls, mountPath: /tls}, {name: join, mountPath: /join}]
      volumes:
        - {name: tls, secret: {secretName: {{ .Values.tlsSecret }}}}
        - {name: join, secret: {secretName: {{ .Release.Name }}-join, optional: true}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
