#!/bin/sh
# Makes dist/ from the project's root; "make dist" brings the tools. One commit and one version of Go give the same bytes anywhere.
set -eu
umask 022
VERSION=${VERSION:-$(git describe --tags --always | sed -E 's/-([0-9]+)-g/+\1.g/; s/^[^v]/v0.0.0+g&/')}
GOARCH=$(go env GOARCH) SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export VERSION GOARCH SOURCE_DATE_EPOCH CGO_ENABLED=0 TZ=UTC
build() { go build -trimpath -buildvcs=false -ldflags "-s -X main.version=$VERSION" -o "$1" ./cmd/oncemq; }

s=dist/share
rm -rf dist
mkdir -p $s/oncemq $s/bash-completion/completions $s/zsh/vendor-completions $s/fish/vendor_completions.d
build dist/oncemq
(GOARCH=$(go env GOHOSTARCH) && build dist/host)
dist/host man $s/man/man1
gzip -9n $s/man/man1/*
dist/host completion bash > $s/bash-completion/completions/oncemq
dist/host completion zsh > $s/zsh/vendor-completions/_oncemq
dist/host completion fish > $s/fish/vendor_completions.d/oncemq.fish
dist/host config schema > $s/oncemq/oncemq.schema.json
rm dist/host
cp docs/openapi.json packaging/watch/alerts.yaml packaging/watch/dashboard.json $s/oncemq
find dist -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
nfpm package --config packaging/deb/nfpm.yaml --packager deb --target dist
cyclonedx-gomod bin -json -std -noserial -notimestamp -version "$VERSION" -output dist/oncemq.cdx.json dist/oncemq
cd dist
sha256sum oncemq ./*.deb oncemq.cdx.json | tee SHA256SUMS
