apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  {{- with (.Values.service).annotations }}
  annotations: {{ include "oncemq.strings" . }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector: {{ include "oncemq.labels" . }}
  ports:
    - {name: amqps, port: 5671}
    - {name: admin, port: 8162}
    {{- if .Values.cleartextNetworks }}
    - {name: amqp, port: 5672, appProtocol: tcp}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ .Release.Name }}-nodes, labels: {{ include "oncemq.labels" . }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # no pod is ready before it has found the others
  selector: {{ include "oncemq.labels" . }}
  ports:
    - {name: peer, port: 5673}
    - {name: admin, port: 8162}
    {{- if .Values.cleartextNetworks }}
    - {name: amqp, port: 5672, appProtocol: tcp}
    {{- end }}
