name: oncemq
version: ${VERSION}
arch: ${GOARCH}
section: net
maintainer: The OncemQ authors <oncemq@users.noreply.github.com>
homepage: https://github.com/oncemq/oncemq
license: Apache-2.0
description: Highly available transactional message broker for AMQP 1.0 and JMS
depends: [passwd]
scripts: {postinstall: packaging/deb/postinst, preremove: packaging/deb/prerm}
contents:
  - {src: dist/work/oncemq, dst: /usr/bin/oncemq}
  - {src: dist/share, dst: /usr/share, type: tree}
  - {src: packaging/oncemq.service, dst: /lib/systemd/system/oncemq.service}
  - {src: packaging/oncemq-backup.service, dst: /lib/systemd/system/oncemq-backup.service}
  - {src: packaging/oncemq-backup.timer, dst: /lib/systemd/system/oncemq-backup.timer}
  - {src: packaging/backup.env, dst: /etc/oncemq/backup.env, type: config|noreplace}
  - {src: packaging/oncemq.yaml, dst: /etc/oncemq/oncemq.yaml, type: config|noreplace}
  - {src: LICENSE, dst: /usr/share/doc/oncemq/copyright}
