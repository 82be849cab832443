#!/bin/bash
# Publishes dist/ to one place: github, ghcr, central, pypi or npm. The release workflow runs it. A registry whose
# credentials are not set is skipped. "publish.sh bundle FILE" only writes the unsigned bundle for Maven Central,
# and "publish.sh npm-folders DIR" only the broker's packages for npm.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(cat packaging/VERSION)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# requires ends the script if none of these variables is set. If only some are, that is an error.
requires() {
	local name missing=()
	for name; do [ -n "${!name:-}" ] || missing+=("$name"); done
	[ ${#missing[@]} != 0 ] || return 0
	echo "nothing was published here: set ${missing[*]}"
	[ ${#missing[@]} = $# ] && exit 0
	exit 1
}

to_github() {
	awk -v title="## v$version " 'index($0, "## ") == 1 { inside = index($0, title) == 1; next } inside' CHANGELOG.md |
		sed -E "s#\]\(([^):]+)\)#](https://github.com/$GITHUB_REPOSITORY/blob/v$version/\1)#g" >"$work/notes.md"
	gh release create "v$version" --verify-tag --title "v$version" --notes-file "$work/notes.md" dist/oncemq* dist/SHA256SUMS
}

to_ghcr() {
	local owner=${GITHUB_REPOSITORY_OWNER,,} arch digest images=()
	local image=ghcr.io/$owner/oncemq:v$version
	docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
	for arch in amd64 arm64; do
		docker load --input "dist/oncemq_${version}_linux_$arch.image.tar"
		docker tag "oncemq:v$version" "$image-$arch"
		docker push "$image-$arch"
		images+=("$image-$arch")
	done
	docker buildx imagetools create --tag "$image" "${images[@]}"
	digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq -er .digest)
	echo "image-digest=$digest" >>"$GITHUB_OUTPUT" # for the attestation
	helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
	# The chart in dist/ names the image that a user loads from its file. The registry's chart must name the registry's.
	tar -xzf "dist/oncemq-$version.tgz" -C "$work"
	sed -i "s#^image: \"\"\$#image: $image#" "$work/oncemq/values.yaml"
	grep -Fx "image: $image" "$work/oncemq/values.yaml"
	helm package "$work/oncemq" --destination "$work"
	helm push "$work/oncemq-$version.tgz" "oci://ghcr.io/$owner/charts"
}

# bundle writes the archive $1, which has Maven's layout. It calls $2 with each file, to sign it.
bundle() {
	local pom artifact dir file
	for pom in dist/*.pom; do
		artifact=$(basename "$pom" "-$version.pom")
		dir=$work/bundle/io/github/oncemq/$artifact/$version
		install -Dm644 -t "$dir" "dist/$artifact-$version"*
		for file in "$dir"/*; do
			md5sum <"$file" | cut -d' ' -f1 >"$file.md5"
			sha1sum <"$file" | cut -d' ' -f1 >"$file.sha1"
			"$2" "$file"
		done
	done
	env -C "$work/bundle" zip -qr - io >"$1"
}

sign() {
	gpg --batch --pinentry-mode loopback --passphrase-fd 0 --armor --detach-sign "$1" <<<"${SIGNING_PASSPHRASE:-}"
}

portal() {
	local path=$1
	shift
	curl --fail-with-body --silent --show-error --request POST --header @"$work/authorization" "$@" \
		"${CENTRAL_URL:-https://central.sonatype.com}/api/v1/publisher/$path"
}

to_central() {
	requires CENTRAL_USERNAME CENTRAL_PASSWORD SIGNING_KEY
	export GNUPGHOME=$work/gnupg
	install -dm700 "$GNUPGHOME"
	gpg --batch --import <<<"$SIGNING_KEY"
	bundle "$work/oncemq-$version.zip" sign
	gpgconf --kill all
	echo "Authorization: Bearer $(printf %s "$CENTRAL_USERNAME:$CENTRAL_PASSWORD" | base64 -w0)" >"$work/authorization"
	local id status
	id=$(portal 'upload?publishingType=AUTOMATIC' --form "bundle=@$work/oncemq-$version.zip")
	while status=$(portal "status?id=$id"); do
		case $(jq -r .deploymentState <<<"$status") in
		PUBLISHING | PUBLISHED) return ;;
		PENDING | VALIDATING | VALIDATED) sleep 10 ;;
		*) break ;;
		esac
	done
	echo "Maven Central has not confirmed deployment $id: $status" >&2
	return 1
}

to_pypi() {
	requires PYPI_TOKEN
	TWINE_USERNAME=__token__ TWINE_PASSWORD=$PYPI_TOKEN pipx run twine==7.0.0 upload --non-interactive \
		--skip-existing dist/*.whl
}

# npm_folders unpacks the broker's packages into $1, in the registry's form. There oncemq-server names versions, not
# files. Only it keeps the command, because npm 10 removes a command that a skipped optional dependency also has.
npm_folders() {
	local file folder
	for file in dist/oncemq-server-*.tgz; do
		folder=$1/$(basename "$file" "-$version.tgz")
		mkdir -p "$folder"
		tar -xzf "$file" -C "$folder" --strip-components 1
	done
	sed -i "s/\"file:[^\"]*\"/\"$version\"/g" "$1/oncemq-server/package.json"
	sed -i '/^  "bin":/d' "$1"/oncemq-server-*/package.json
}

# With trusted publishing, npm exchanges the job's OIDC token for its own. It uses NPM_TOKEN only if that fails.
to_npm() {
	[ "${NPM_TRUSTED_PUBLISHING:-}" = true ] || requires NPM_TOKEN
	echo "${NPM_TOKEN:+//registry.npmjs.org/:_authToken=$NPM_TOKEN}" >"$work/npmrc"
	npm_folders "$work/npm"
	local folder
	for folder in "$work"/npm/oncemq-server-* "$work/npm/oncemq-server"; do
		# A repeated job skips what it has published.
		[ -z "$(env -C "$folder" npm view ".@$version" version 2>/dev/null)" ] || continue
		npm publish --userconfig "$work/npmrc" --access public "$folder"
	done
	npm publish --userconfig "$work/npmrc" --access public "./dist/oncemq-npm-$version.tgz"
}

(cd dist && sha256sum --quiet --check SHA256SUMS)
case ${1:-} in
github | ghcr | central | pypi | npm) "to_$1" ;;
bundle) bundle "$2" true ;;
npm-folders) npm_folders "$2" ;;
*)
	echo "usage: publish.sh github|ghcr|central|pypi|npm, publish.sh bundle FILE, or publish.sh npm-folders DIR" >&2
	exit 2
	;;
esac
