# One pull request a month for each ecosystem.
#
# A version in a released package's manifest is a minimum for its users, so the rules below leave alone the libraries
# that users' own code calls. Refuse an update that raises the "go" line of go.mod.
# The clients in test/harness/clients/clients.txt are old on purpose, and Dependabot does not read that file.
version: 2
updates:
  # The other modules build on the root's. On a pull request that changes it, run "go mod tidy" in test, onceotel and
  # examples/shop/shipping.
  - package-ecosystem: gomod
    directories: [/, /onceotel, /examples/shop/shipping]
    schedule: {interval: monthly}
    groups: {go: {patterns: ["*"]}}
    ignore:
      # Users' own code calls these. The module in test has their newest versions.
      - dependency-name: github.com/jackc/pgx/*
      - dependency-name: go.opentelemetry.io/*
      - dependency-name: github.com/pires/go-proxyproto
        versions: [">=0.16.0"] # these need a later Go than 1.26.0
      # CONTRIBUTING.md lists what to check for these.
      - dependency-name: github.com/cockroachdb/pebble/*
        update-types: [version-update:semver-major, version-update:semver-minor]
      - dependency-name: go.etcd.io/raft/*
        update-types: [version-update:semver-major, version-update:semver-minor]
      - dependency-name: github.com/oncemq/*

  # The modules in test/operations/admin/testdata are left out, because tidying drops what their generated code needs.
  - package-ecosystem: gomod
    directories: [/test, /packaging/mkimage]
    schedule: {interval: monthly}
    groups: {go-tools: {patterns: ["*"]}}
    ignore:
      - dependency-name: github.com/oncemq/*

  - package-ecosystem: npm
    directories:
      - /
      - /examples/javascript
      - /examples/shop/api
      - /packaging/site
      - /test/clients/javascript
      - /test/harness/rhea
      - /test/harness/stomp/orms
      - /test/operations/console
    schedule: {interval: monthly}
    versioning-strategy: increase-if-necessary
    groups: {npm: {patterns: ["*"]}}
    ignore:
      # Newer major versions leave Node.js 18, which we support. Prisma 7 is the one that the service takes.
      - dependency-name: "*"
        update-types: [version-update:semver-major]
      - dependency-name: playwright-core # its next minor version does too
      - dependency-name: oncemq

  - package-ecosystem: pip
    directories: [/python, /python/tests, /packaging/s*, /examples/shop/payments, /test/guarantees/database]
    schedule: {interval: monthly}
    versioning-strategy: increase-if-necessary
    groups: {python: {patterns: ["*"]}}
    ignore:
      - dependency-name: python-qpid-proton # its range is part of the released package
      - dependency-name: django # version 6 leaves Python 3.11, which we support
        update-types: [version-update:semver-major]

  - package-ecosystem: maven
    directories: [/jms, /jms/spring/test, /examples/spring*, /examples/shop/mailer, /test/harness/jms, /test/release/lint]
    schedule: {interval: monthly}
    groups: {java: {patterns: ["*"]}}
    ignore:
      # The starter is built on Spring Boot 3.5, and the javax jar on Qpid JMS 1.
      - dependency-name: "*"
        update-types: [version-update:semver-major]
      - dependency-name: org.apache.qpid:*
      - dependency-name: org.apache.maven.plugins:maven-source-plugin # later ones need Maven 3.9, which Debian 12 lacks
      - dependency-name: io.github.oncemq:*

  - package-ecosystem: docker
    directory: /packaging
    schedule: {interval: monthly}

  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups: {actions: {patterns: ["*"]}}
