name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

# These are the parts of .ci/run, each on a machine of its own.
jobs:
  check:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {part: unit, targets: test-first-setup test test-unit}
          - {part: processes, targets: test-processes}
          - {part: simulator, targets: test-seeds-short test-mutants-short}
          - {part: linters, targets: lint test-vulnerabilities}
          - {part: release, targets: build test-demo test-compat-last test-packaging}
    uses: ./.github/workflows/run.yml
    with:
      command: make -s links .cache/report && ONCEMQ_SETUP=1 .cache/report run make -k ${{ matrix.targets }}
      minutes: 60
      save-cache: ${{ matrix.part == 'processes' && github.event_name == 'push' }}
