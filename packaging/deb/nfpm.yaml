name: oncemq
version: ${VERSION}
arch: ${GOARCH}
section: net
priority: optional
maintainer: ${MAINTAINER}
homepage: https://github.com/oncemq/oncemq
description: |
  Highly available transactional message broker for AMQP 1.0 and JMS
  OncemQ replicates queues and topics over three or five nodes, and never leaves
  a commit in doubt. This package has the broker and its command line.
depends: [passwd]
scripts: {postinstall: packaging/deb/postinst, preremove: packaging/deb/prerm}
# The files' modes must not depend on the checkout's, which may let the group write.
umask: 0o022
contents:
  - {src: dist/work/oncemq, dst: /usr/bin/oncemq}
  - {src: dist/share, dst: /usr/share, type: tree}
  - {src: packaging/oncemq.service, dst: /lib/systemd/system/oncemq.service}
  - {src: packaging/oncemq-backup.service, dst: /lib/systemd/system/oncemq-backup.service}
  - {src: packaging/oncemq-backup.timer, dst: /lib/systemd/system/oncemq-backup.timer}
  - {src: packaging/backup.env, dst: /etc/oncemq/backup.env, type: config|noreplace}
  - {src: packaging/oncemq.yaml, dst: /etc/oncemq/oncemq.yaml, type: config|noreplace}
  - {src: packaging/deb/copyright, dst: /usr/share/doc/oncemq/copyright}
  - {src: dist/work/changelog.gz, dst: /usr/share/doc/oncemq/changelog.gz}
  - {src: dist/work/NEWS.gz, dst: /usr/share/doc/oncemq/NEWS.gz}
  - {src: packaging/deb/lintian-overrides, dst: /usr/share/lintian/overrides/oncemq}
