# The linters of the project, and no others; each nolint explains itself.
version: "2"
linters:
  default: none
  enable: [govet, staticcheck, unused, ineffassign, errorlint, exhaustive, forbidigo, depguard, nolintlint, misspell, unconvert]
  settings:
    exhaustive:
      default-signifies-exhaustive: true
      ignore-enum-types: 'message\.(Symbol|Type)$'
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: ["all", "-ST1000", "-ST1003", "-QF*"]
    forbidigo:
      forbid:
        - pattern: ^(fmt\.Print.*|print|println)$
          msg: only cmd, examples and tests print
        - pattern: ^log\.(Fatal|Panic).*$
          msg: return the error
        - pattern: ^ioutil\.
      exclude-godoc-examples: true
    depguard:
      rules:
        raft:
          files: ["!**/internal/cluster/replica/*.go"]
          deny: [{pkg: "go.etcd.io/raft", desc: "only replica imports raft"}]
        pebble:
          files: ["!**/internal/storage/kv/*.go", "!**/internal/storage/fsys/*.go", "!**/internal/testkit/testdisk/*.go", "!**/internal/storage/**/*_test.go"]
          deny: [{pkg: "github.com/cockroachdb/pebble", desc: "only kv imports Pebble; fsys and testdisk import its file system"}]
        cores:
          files: ["**/internal/protocol/amqp/*.go", "**/internal/protocol/amqp/engine/*.go", "**/internal/broker/command/*.go", "**/internal/broker/state/*.go", "**/internal/broker/state/keys/*.go", "**/internal/broker/state/seqnum/*.go", "**/internal/broker/state/slab/*.go", "**/internal/broker/state/timers/*.go", "**/internal/message/*.go", "**/internal/message/selector/*.go", "!$test"]
          deny:
            - {pkg: context, desc: cores don't wait}
            - {pkg: sync, desc: cores have one owner}
            - {pkg: net, desc: cores do no I/O}
            - {pkg: os, desc: cores do no I/O}
            - {pkg: log, desc: cores answer with data}
            - {pkg: math/rand, desc: cores draw nothing}
  exclusions:
    rules:
      - path: (cmd/|examples/|_test\.go|test/)
        linters: [forbidigo]
      - path: _test\.go
        linters: [exhaustive, errorlint]
formatters:
  enable: [gofumpt, gci]
  settings:
    gci:
      sections: [standard, default, "prefix(github.com/oncemq/oncemq)"]
