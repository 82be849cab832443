# Publishes a release. packaging/releasing.md lists what the repository's owner must set up first.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: release

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      actions: read # for the environment's rules
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - name: The tag matches packaging/VERSION
        run: test "$GITHUB_REF_NAME" = "v$(cat packaging/VERSION)"
      - name: The changelog has this version
        run: grep -F "## $GITHUB_REF_NAME (" CHANGELOG.md
      # GitHub would create a missing environment, without any protection.
      - name: The environment "release" requires a reviewer
        shell: bash # with pipefail
        run: >-
          gh api "repos/$GITHUB_REPOSITORY/environments/release" |
          jq -e 'any(.protection_rules[]; .type == "required_reviewers")'
        env:
          GH_TOKEN: ${{ github.token }}

  check:
    needs: tag
    uses: ./.github/workflows/run.yml
    with:
      command: NEED_VULNDB=1 .ci/run
      minutes: 90

  build:
    needs: check
    uses: ./.github/workflows/run.yml
    with:
      command: make dist && packaging/check-registries.sh
      minutes: 90
      keep: dist

  publish:
    needs: build
    name: ${{ matrix.to }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: release
    permissions:
      contents: write
      packages: write
    outputs:
      image-digest: ${{ steps.publish.outputs.image-digest }} # only ghcr sets it
    strategy:
      fail-fast: false # a failed job can be repeated alone
      matrix:
        to: [github, ghcr, central, pypi]
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
          path: dist
      - id: publish
        run: packaging/publish.sh ${{ matrix.to }}
        env: # each job gets only its own credentials
          GH_TOKEN: ${{ (matrix.to == 'github' || matrix.to == 'ghcr') && github.token || '' }}
          CENTRAL_USERNAME: ${{ matrix.to == 'central' && secrets.CENTRAL_USERNAME || '' }}
          CENTRAL_PASSWORD: ${{ matrix.to == 'central' && secrets.CENTRAL_PASSWORD || '' }}
          SIGNING_KEY: ${{ matrix.to == 'central' && secrets.SIGNING_KEY || '' }}
          SIGNING_PASSPHRASE: ${{ matrix.to == 'central' && secrets.SIGNING_PASSPHRASE || '' }}
          PYPI_TOKEN: ${{ matrix.to == 'pypi' && secrets.PYPI_TOKEN || '' }}

  # This job must stay outside the environment, because npm would trust its OIDC token there.
  attest:
    needs: publish
    # What GitHub already serves must be verifiable, even if another registry has failed.
    if: ${{ !cancelled() && needs.publish.outputs.image-digest != '' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
          path: dist
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-path: |
            dist/oncemq*
            dist/SHA256SUMS
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ghcr.io/${{ github.repository_owner }}/oncemq
          subject-digest: ${{ needs.publish.outputs.image-digest }}

  # A job of its own, because any job with an OIDC token from this workflow and environment could publish to npm.
  npm:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 24 # trusted publishing needs npm 11.5.1, which Node.js 22 lacks
          package-manager-cache: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
          path: dist
      - run: packaging/publish.sh npm
        env:
          NPM_TRUSTED_PUBLISHING: ${{ vars.NPM_TRUSTED_PUBLISHING }}
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
