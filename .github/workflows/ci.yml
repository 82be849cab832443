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

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # The set-up installs Debian 12's packages. The fault tests create namespaces and mount loop devices.
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility checks build every release
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - name: Install the compilers and headers that Proton needs
        run: apt-get update -qq && apt-get install -y -qq python3-dev libssl-dev libsasl2-dev
      - run: git config --global --add safe.directory '*'
      - run: .ci/run
