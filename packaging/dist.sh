#!/bin/sh
# Builds all files of a release in dist/, for the architectures in ARCHES. Run it by "make dist", which installs the
# tools. One commit and one set of tools give the same bytes anywhere. With the argument "deb" or "image", it
# builds only the Debian package for this machine, or only the container image.
set -eu
umask 022
packaging/version.sh
own=$(cat packaging/VERSION)
number=${VERSION:-$own}
number=${number#v}
VERSION=v$number
# An archive of the source has no history, but its files have the commit's time.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date -r packaging/VERSION +%s)}
MAINTAINER=${MAINTAINER:-The OncemQ authors <oncemq@users.noreply.github.com>}
export MAINTAINER VERSION SOURCE_DATE_EPOCH CGO_ENABLED=0 TZ=UTC
host=$(go env GOHOSTARCH)
work=dist/work
rm -rf dist
mkdir -p $work

binary() { echo "dist/oncemq_${number}_linux_$1"; }
# build writes the binary $2 for the architecture $1, and for the system $3 or else Linux.
build() {
	GOOS=${3:-linux} GOARCH=$1 go build -trimpath -buildvcs=false -ldflags "-s -X main.version=$VERSION" -o "$2" ./cmd/oncemq
}
backdate() { find "$@" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +; }

# The binary writes its own manual pages, completions and schema for the Debian package.
shared_files() {
	s=dist/share
	mkdir -p $s/oncemq $s/bash-completion/completions $s/zsh/vendor-completions $s/fish/vendor_completions.d
	"$1" man $s/man/man1
	gzip -9n $s/man/man1/*
	"$1" completion bash >$s/bash-completion/completions/oncemq
	"$1" completion zsh >$s/zsh/vendor-completions/_oncemq
	"$1" completion fish >$s/fish/vendor_completions.d/oncemq.fish
	"$1" config schema >$s/oncemq/oncemq.schema.json
	cp docs/openapi.json packaging/watch/alerts.yaml packaging/watch/dashboard.json $s/oncemq
}

# deb packs the binary $2 for the architecture $1.
deb() {
	cp "$2" $work/oncemq
	printf 'oncemq (%s) stable; urgency=medium\n\n  * See NEWS.gz for the changes.\n\n -- %s  %s\n' \
		"$(echo "$number" | sed 's/-/~/')" "$MAINTAINER" "$(date -Rd "@$SOURCE_DATE_EPOCH")" | gzip -9n >$work/changelog.gz
	gzip -9n <CHANGELOG.md >$work/NEWS.gz
	backdate $work dist/share
	GOARCH=$1 nfpm package --config packaging/deb/nfpm.yaml --packager deb --target dist
}

# image packs the binary $2 for the architecture $1.
image() {
	GOOS='' GOARCH='' go -C packaging/mkimage run . ../Containerfile "$PWD/$2" "$1" "oncemq:$VERSION" \
		"$PWD/$(binary "$1").image.tar"
}

platform() {
	name=$(binary "$1")
	if [ "$1" = "$host" ]; then cp $work/host "$name"; else build "$1" "$name"; fi
	deb "$1" "$name"
	cyclonedx-gomod bin -json -std -noserial -notimestamp -version "$VERSION" -output "$name.cdx.json" "$name"
	image "$1" "$name"
}

# These binaries are for the commands and "serve --dev" on a laptop. LAPTOPS lists the systems.
laptop() (
	export GOOS="$1"
	name=dist/oncemq_${number}_$1_$2
	build "$2" "$name$(go env GOEXE)" "$1"
	cyclonedx-gomod bin -json -std -noserial -notimestamp -version "$VERSION" -output "$name.cdx.json" "$name$(go env GOEXE)"
)

# The names without a version are for this machine's architecture, or for the only one that was built.
short_names() {
	name=$(binary "$host")
	[ -e "$name" ] || name=$(binary "${ARCHES%% *}")
	ln "$name" dist/oncemq
	ln "$name.cdx.json" dist/oncemq.cdx.json
}

chart() {
	cp -R packaging/helm $work/chart
	backdate $work/chart
	helm package $work/chart --version "$number" --app-version "$VERSION" --destination dist
}

# The jars are built in a copy, so that they contain nothing from an earlier build.
jars() {
	mkdir $work/jms
	tar -C jms --exclude target -cf - . | tar -C $work/jms -xf -
	sed -zi -E "s#(oncemq-jms-parent</artifactId>\s*<version>)$own#\1$number#" $work/jms/pom.xml $work/jms/*/pom.xml
	for module in jakarta javax junit spring; do install -Dm644 LICENSE $work/jms/$module/src/main/resources/META-INF/LICENSE; done
	mvn -q -B -f $work/jms/pom.xml -P "release${JAVADOC:+,javadoc}" -Dproject.build.outputTimestamp="$SOURCE_DATE_EPOCH" package
	cp $work/jms/pom.xml "dist/oncemq-jms-parent-$number.pom"
	for module in jakarta/oncemq-jms javax/oncemq-jms-javax junit/oncemq-junit spring/oncemq-spring-boot-starter; do
		from=$work/jms/${module%/*} artifact=${module#*/}
		cp "$from/pom.xml" "dist/$artifact-$number.pom"
		cp "$from/target/$artifact.jar" "dist/$artifact-$number.jar"
		cp "$from/target/$artifact-sources.jar" "dist/$artifact-$number-sources.jar"
		[ -z "${JAVADOC:-}" ] || cp "$from/target/$artifact-javadoc.jar" "dist/$artifact-$number-javadoc.jar"
	done
}

# A version such as 1.2.3-rc1 becomes 1.2.3rc1, as Python spells it.
wheel() {
	cp -R python $work/python
	sed -i "s/^version = .*/version = \"$number\"/" $work/python/pyproject.toml
	PYTHONPATH=$PWD/.cache/wheel .cache/proton/bin/python -m pip wheel -q --disable-pip-version-check --no-deps \
		--no-build-isolation --check-build-dependencies --wheel-dir dist $work/python
	chmod 644 dist/*.whl # it was a temporary file
}

if [ "${1:-}" = image ]; then
	build "${GOARCH:-$host}" $work/oncemq
	image "${GOARCH:-$host}" $work/oncemq
	rm -r $work
	exit
fi
build "$host" $work/host
shared_files $work/host
if [ "${1:-}" = deb ]; then
	deb "$host" $work/host
	rm -r $work dist/share
	exit
fi
for arch in $ARCHES; do
	platform "$arch"
	for system in ${LAPTOPS:-}; do laptop "$system" "$arch"; done
done
short_names
if [ "${HELM:-}" = optional ] && ! command -v helm >/dev/null; then echo "helm: skipped, it isn't here"; else chart; fi
jars
wheel
packaging/npm.sh "$number" dist
packaging/server/pack.sh "$number" dist
rm -r $work
cd dist
sha256sum oncemq* | tee SHA256SUMS
