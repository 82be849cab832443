# yaml-language-server: $schema=/usr/share/oncemq/oncemq.schema.json
# "oncemq serve --help" lists the settings, "oncemq config check" checks them.
data: /var/lib/oncemq
# audit-log: /var/log/oncemq/audit.log

# To serve other machines, once a user exists:
# listen-tls: 0.0.0.0:5671
# admin-tls: 0.0.0.0:8162
# advertise-tls: mq1.example.org:5671
# tls-cert: /etc/oncemq/mq1.pem
# tls-key: /etc/oncemq/mq1.key

# The settings ldap-... and oidc-... admit the accounts of a directory or an identity provider.

# To form a cluster, set these before the first start. Only the name differs between the nodes.
# name: mq1
# members: mq1.example.org,mq2.example.org,mq3.example.org
# peer-listen: 0.0.0.0:5673
# cluster-secret-file: /etc/oncemq/secrets/cluster-secret
# admin-password-file: /etc/oncemq/secrets/admin-password
