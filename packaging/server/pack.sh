#!/bin/sh
# Packs each binary of version $1 in the directory $2 as a wheel and as an npm package, beside it. One more npm package
# selects among those. It names their files, so that npm asks no registry; publish.sh gives it the registry's form.
set -eu
umask 022
root=$(realpath "$(dirname "$0")/../..")
number=$1
target=$(realpath "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
summary="The OncemQ message broker and its command line"
homepage=https://github.com/oncemq/oncemq/blob/main/docs/start/install.md#with-pip-or-npm

python() { PYTHONPATH=$root/.cache/wheel "$root/.cache/proton/bin/python" "$@"; }
# Python spells 1.2.3-rc1 as 1.2.3rc1.
release=$(python -c 'import sys, packaging.version as v; print(v.Version(sys.argv[1]))' "$number")

# wheel packs the binary $1 as the script $2. The other arguments are the wheel's platform tags.
wheel() {
	info=wheel/oncemq_server-$release.dist-info
	install -D "$1" "wheel/oncemq_server-$release.data/scripts/$2"
	install -Dm644 -t "$info/licenses" "$root/LICENSE"
	cat - "$root/packaging/server/README.md" >"$info/METADATA" <<-END
		Metadata-Version: 2.4
		Name: oncemq-server
		Version: $release
		Summary: $summary
		Project-URL: Documentation, $homepage
		License-Expression: Apache-2.0
		License-File: LICENSE
		Description-Content-Type: text/markdown

	END
	shift 2
	printf 'Wheel-Version: 1.0\nGenerator: oncemq\nRoot-Is-Purelib: false\n' >"$info/WHEEL"
	printf 'Tag: py3-none-%s\n' "$@" >>"$info/WHEEL"
	python -m wheel pack --dest-dir "$target" wheel
	rm -r wheel
}

# npm_package packs the program $2 under the name $3, as the package $1. $4 has further fields of its package.json.
npm_package() {
	install -D "$2" "npm/$3"
	install -m644 "$root/LICENSE" "$root/packaging/server/README.md" npm
	cat >npm/package.json <<-END
		{
		  "name": "$1",
		  "version": "$number",
		  "description": "$summary",
		  "license": "Apache-2.0",
		  "homepage": "$homepage",
		  "repository": {"type": "git", "url": "git+https://github.com/oncemq/oncemq.git"},
		  "bin": {"oncemq": "$3"},
		  "exports": "./$3",
		  $4
		}
	END
	npm pack --silent --pack-destination "$target" ./npm
	rm -r npm
}

# platform takes the end of a binary's name, Node.js's names of its system and CPU, and the wheel's platform tags.
platform() {
	binary=$target/oncemq_${number}_$1 os=$2 cpu=$3 program=oncemq
	[ -e "$binary" ] || return 0
	[ "$os" != win32 ] || program=oncemq.exe
	shift 3
	wheel "$binary" $program "$@"
	npm_package "@oncemq/server-$os-$cpu" "$binary" $program "\"os\": [\"$os\"], \"cpu\": [\"$cpu\"], \"preferUnplugged\": true"
	packed="${packed:+$packed, }\"@oncemq/server-$os-$cpu\": \"file:oncemq-server-$os-$cpu-$number.tgz\""
}

# The binary for Linux is static, so it runs with glibc and with musl. Go 1.26 needs macOS 12.
packed=
platform linux_amd64 linux x64 manylinux_2_17_x86_64 manylinux2014_x86_64 musllinux_1_1_x86_64
platform linux_arm64 linux arm64 manylinux_2_17_aarch64 manylinux2014_aarch64 musllinux_1_1_aarch64
platform darwin_amd64 darwin x64 macosx_12_0_x86_64
platform darwin_arm64 darwin arm64 macosx_12_0_arm64
platform windows_amd64.exe win32 x64 win_amd64
platform windows_arm64.exe win32 arm64 win_arm64
npm_package oncemq-server "$root/packaging/server/launcher.js" launcher.js "\"optionalDependencies\": {$packed}"
