# Three nodes on one machine; docs/operations/packages.md describes the first start.
name: oncemq

x-node: &node
  build: {context: .., dockerfile: packaging/Containerfile}
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  stop_grace_period: 1m

x-settings: &settings
  ONCEMQ_BOOTSTRAP: ${BOOTSTRAP:-}
  ONCEMQ_FOUNDER: ${FOUNDER:-} # the old name
  ONCEMQ_LISTEN_TLS: 0.0.0.0:5671
  ONCEMQ_ADMIN_TLS: 0.0.0.0:8162
  ONCEMQ_PEER_LISTEN: 0.0.0.0:5673
  ONCEMQ_TLS_CERT: /secrets/tls.crt
  ONCEMQ_TLS_KEY: /secrets/tls.key
  ONCEMQ_MEMORY: 1GiB

services:
  mq1:
    <<: *node
    ports: ["127.0.0.1:15671:5671", "127.0.0.1:18162:8162"]
    volumes: ["mq1:/data", "./secrets:/secrets:ro"]
    environment:
      <<: *settings
      ONCEMQ_NAME: mq1
      ONCEMQ_ADVERTISE_PEER: mq1:5673
      ONCEMQ_ADVERTISE_TLS: localhost:15671
      ONCEMQ_JOIN_TOKEN_FILE: /secrets/mq1
  mq2:
    <<: *node
    ports: ["127.0.0.1:25671:5671", "127.0.0.1:28162:8162"]
    volumes: ["mq2:/data", "./secrets:/secrets:ro"]
    environment:
      <<: *settings
      ONCEMQ_NAME: mq2
      ONCEMQ_ADVERTISE_PEER: mq2:5673
      ONCEMQ_ADVERTISE_TLS: localhost:25671
      ONCEMQ_JOIN_TOKEN_FILE: /secrets/mq2
  mq3:
    <<: *node
    ports: ["127.0.0.1:35671:5671", "127.0.0.1:38162:8162"]
    volumes: ["mq3:/data", "./secrets:/secrets:ro"]
    environment:
      <<: *settings
      ONCEMQ_NAME: mq3
      ONCEMQ_ADVERTISE_PEER: mq3:5673
      ONCEMQ_ADVERTISE_TLS: localhost:35671
      ONCEMQ_JOIN_TOKEN_FILE: /secrets/mq3

volumes: {mq1: {}, mq2: {}, mq3: {}}
