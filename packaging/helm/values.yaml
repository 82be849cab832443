# docs/operations/kubernetes.md explains these values, and values.schema.json refuses any others.

# The default is oncemq:APPVERSION. The image must not be older than the chart.
image: ""
imagePullPolicy: ""
imagePullSecrets: [] # such as [{name: registry}]

# 3, or 5 to survive the loss of two nodes. Before you lower it, remove the last two pods from the cluster.
replicas: 3
# Only with a standby site: the nodes of both sites, as in the broker's setting "members". Both releases get this list.
members: []
# The pods that lead only if no other can, such as [mq-2] if that runs at a distant site.
avoidLeading: []
# The pods' user, and the group of their volumes. "auto" leaves both to the platform, as OpenShift requires.
uid: 65532
# The volume of each pod. Kubernetes lets no upgrade change these.
storage: {size: 20Gi, className: ""}
# The broker's setting "memory" is three quarters of the memory limit, or of the request if there is no limit.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}
# More settings, by the names in "oncemq serve --help".
settings: {}
# The text of a definitions file (--set-file). Every install, upgrade and rollback applies it.
definitions: ""
# Let its policies drop stored messages, as a lower max-ttl does. Otherwise the job fails instead.
definitionsMayDrop: false

# The names of Secrets of your own. The chart generates those that you do not name.
clusterSecret: "" # with the key "secret": at least 32 characters, which the nodes share
adminSecret: "" # with the key "password", the first password of the user admin
tlsSecret: "" # with tls.crt and tls.key, for RELEASE.NAMESPACE.svc and *.RELEASE-nodes.NAMESPACE.svc
# A Secret whose keys become files in /logins, for settings such as ldap-password-file, ldap-ca, tls-subjects and tls-crl.
loginSecret: ""
# A Secret with a key for each password that a bridge names as its secret.
bridgeSecret: ""
# If this lists networks, port 5672 is open without TLS, and takes passwords from them. It is meant for a service mesh.
cleartextNetworks: []
tls:
  # More DNS names or IP addresses for the certificate, such as those of a load balancer.
  extraNames: []
  # A cert-manager issuer for the certificate, such as {name: internal, kind: ClusterIssuer}.
  issuerRef: {}
  # The CAs that sign your clients' certificates, as PEM text.
  clientCA: ""

# Set to false to let pods share a machine, for trials.
spread: true
# Whether pods must be spread evenly over the zones: preferred, required or none.
zoneSpread: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# How long running handlers may finish when their pod stops, 1 to 3600. null means 8.
drainSeconds: null
# How long a deleted pod keeps voting while the others need it for their majority: one week.
# The chart raises it to at least drainSeconds + 60.
terminationGracePeriodSeconds: 604800

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  enabled: false
  # The peers that may reach the client port, and the admin port. Empty means the pods of this namespace.
  # Prometheus needs the admin port.
  clients: []
  admins: []
  # The nodes of the other site, if members is set.
  peers: []

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

backup:
  # A cron schedule turns backups on. They go to an existing PersistentVolumeClaim.
  schedule: ""
  claim: ""
  keep: 7
  # A job fails after 20 hours, because one that hangs would keep all later ones from starting.
  deadlineSeconds: 72000
  # Public age keys. With any, the backups are encrypted.
  recipients: []

# Pods start without the broker, so that you can restore or recover their volumes.
maintenance: false

# "enabled" is accepted for the condition of a parent chart. It has no default, which would override the parent's tags.
