# The job that CI, each nightly part and a release use: one command, as root in Debian 12, whose packages the set-up installs.
name: Run a check

on:
  workflow_call:
    inputs:
      command:
        description: The shell command, which installs its own tools
        type: string
        required: true
      minutes:
        description: The time limit, including a set-up without a cache
        type: number
        required: true
      keep:
        description: A folder to upload afterwards, as the artifact of that name
        type: string
        default: ""
      save-cache:
        description: Whether to save the tools and the build cache for later jobs
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: golang:1.26-bookworm
      # The fault tests create namespaces and mount loop devices.
      options: --privileged --init
      volumes:
        # A container's own /dev lacks the loop devices that are added later, and its /dev/shm has only 64 MiB.
        - /dev:/dev
        - /usr/local/lib/android:/unused/android
        - /usr/local/.ghcup:/unused/haskell
        - /usr/share/dotnet:/unused/dotnet
    env:
      # Maven takes root's home from /etc/passwd, and the other tools take HOME, which the runner changes.
      CACHED: |
        /go/pkg/mod
        /root/.m2/repository
        ~/.cache/go-build
        ~/.cache/oncemq
    steps:
      # GitHub promises only 14 GB, which the image, the tools and the caches would share with the tests' nodes.
      - name: Delete the runner's unused SDKs
        run: find /unused -mindepth 2 -delete && df -h /tmp
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          fetch-depth: 0 # the tests build earlier releases
          persist-credentials: false
      # The checkout belongs to the runner's user, so git would refuse to read it as root.
      - run: git config --system --add safe.directory '*'
      - name: Install zstd for the cache, and systemd-analyze for the checks of the units
        run: test/harness/apt/apt.sh install zstd systemd
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 22
          package-manager-cache: false
      # Helm, RabbitMQ and other toolchains come from conda-forge.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none

      # A saved cache never changes, so a new Go or a new list of tools gives it a new name.
      - name: Name the cache
        id: name
        run: echo "key=$(go env GOVERSION)-$TOOLS" >>"$GITHUB_OUTPUT"
        env:
          TOOLS: >-
            ${{ hashFiles('test/tools.mk', '**/go.sum', '**/pom.xml', '**/package.json',
            '**/requirements.txt', 'test/harness/clients/clients.txt') }}
      - uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        id: cache
        with:
          path: ${{ env.CACHED }}
          key: ${{ steps.name.outputs.key }}
      - name: Install Helm, without which the chart's checks are skipped
        run: make setup-helm && .cache/containers/bin/helm version

      - name: ${{ inputs.command }}
        run: sh -c "$COMMAND"
        env:
          COMMAND: ${{ inputs.command }}
          MAINTAINER: ${{ vars.MAINTAINER }}
      - if: inputs.keep != ''
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ inputs.keep }}
          path: ${{ inputs.keep }}
          if-no-files-found: error

      # A repository has 10 GB for caches, so only one job on the main branch writes one.
      - if: inputs.save-cache && steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ${{ env.CACHED }}
          key: ${{ steps.name.outputs.key }}
