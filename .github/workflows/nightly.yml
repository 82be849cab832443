name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    outputs:
      parts: ${{ steps.parts.outputs.list }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: parts
        run: echo "list=$(make -s long-parts | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60 # with the set-up, on a new machine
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
      - uses: mamba-org/setup-micromamba@v2 # Helm, RabbitMQ and the newest Python come from conda-forge
      - run: make "$PART"
        env:
          PART: ${{ matrix.part }}
