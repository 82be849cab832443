#!/usr/bin/env bash
# The commands of "make toolchain/NAME": the public packages' tests with other toolchains and database drivers.
# "all" takes the oldest and the newest that we support. Others work too, as in "make toolchain/node-22".
# shellcheck source=test/harness/steps/common.sh
. test/harness/steps/common.sh
export GOWORK=off # -modfile does not work in a workspace

# All of these share one broker, which the usual Go builds. A missing tool fails a test instead of skipping it.
export ONCEMQ=${ONCEMQ:-$PWD/bin/oncemq} ONCEMQ_SETUP=1 ONCEMQ_LONG=
quick_jvm
toolchains=$(realpath -m .cache/toolchains)
version=${1#*-}

# supported prints a column of a language's row in the manual, so that it promises exactly what is tested.
supported() {
	sed -nE "s/^\| $1 \| ([0-9.]+) \| ([0-9.]+) \|.*/\\$2/p" docs/start/install.md | grep . ||
		{ echo "docs/start/install.md has no supported versions of $1" >&2 && exit 1; }
}
oldest() { supported "$1" 1; }
newest() { supported "$1" 2; }

client_test() { reported_test -timeout=30m -parallel=3 "$@"; }

# install_newest_drivers asks the registries in every run, and prints the versions that it got.
install_newest_drivers() {
	local python
	python=$toolchains/python-$(newest Python)
	needs long "$python/libraries" # the pinned drivers bring the C libraries
	mkdir -p "$1"
	cp test/go.mod test/go.sum test/clients/javascript/package.json "$1"
	GOTOOLCHAIN=go$(newest Go) "$GO" -C test get -modfile="$1/go.mod" \
		{github.com/jackc/pgx/v5,github.com/go-sql-driver/mysql,modernc.org/sqlite}@latest
	grep -e pgx -e mysql -e sqlite "$1/go.mod"
	"$python/bin/python" -m venv --clear --without-pip --system-site-packages "$1/python"
	sed 's/==.*//' python/tests/requirements.txt test/guarantees/database/requirements.txt >"$1/requirements.txt"
	"$1/python/bin/python" -m pip install -q --disable-pip-version-check --no-compile --root-user-action=ignore \
		--upgrade -r "$1/requirements.txt"
	"$1/python/bin/python" -m pip freeze
	npm install --prefix "$1" --silent --no-audit --no-fund pg@latest
	npm ls --prefix "$1" --depth 0 pg
}

case $1 in
all)
	steps=("go-$(oldest Go)" "go-$(newest Go)")
	steps+=("python-$(oldest Python)" "python-$(newest Python)" "pip-$(newest Python)")
	steps+=("node-$(oldest Node.js)" "node-$(newest Node.js)")
	steps+=("java-$(oldest Java)" "java-$(newest Java)" "spring-$(newest Java)")
	steps+=(oldest-database newest-database)
	.cache/report make "${steps[@]/#/toolchain/}"
	;;
go-*) # Go downloads its own toolchains; the tests of onceotel are in clients/goclient
	needs debian-postgres
	export GOTOOLCHAIN=go$version
	"$GO" version
	.cache/report test -count=1 -timeout=30m -parallel=3 . ./oncesql ./oncetest
	client_test ./clients/goclient
	client_test ./guarantees/workers -run='Promises/^go$'
	;;
python-*)
	needs "$toolchains/$1/libraries"
	export ONCEMQ_PYTHON=$toolchains/$1/bin/python
	"$ONCEMQ_PYTHON" --version
	client_test ./clients/python ./guarantees/workers -run='TestPackage|Promises/^(python|asyncio)$'
	;;
pip-*)
	needs "$toolchains/python-$version/ready" .cache/proton/ready
	PATH=$toolchains/python-$version/bin:$PATH bash test/clients/python/install.sh
	;;
node-*)
	needs "$toolchains/nodejs-$version/ready" .cache/stomp/ready .cache/proton/libraries debian-postgres
	PATH=$toolchains/nodejs-$version/bin:$PATH
	node --version
	client_test ./clients/javascript
	client_test ./guarantees/workers -run='Promises/^node$'
	;;
java-*)
	# Users build the jars themselves, so each JDK builds a copy. The tests use the usual jars, as users of a release do.
	jdk=$toolchains/openjdk-$version
	work=$PWD/.cache/$1
	needs "$jdk/ready" jms
	"$jdk/bin/java" --version
	rm -rf "$work"
	mkdir "$work"
	tar --exclude target -c jms | tar -x -C "$work"
	JAVA_HOME=$jdk/lib/jvm mvn -q -B -f "$work/jms" package
	# The tests' programs are compiled again, because Maven compiles them for Java 17.
	export ONCEMQ_JMS_CLASSES=$work/classes
	programs=test/harness/jms/src/main/java
	javac --release "$(oldest Java)" -encoding UTF-8 -cp 'test/harness/jms/target/lib/*' -d "$ONCEMQ_JMS_CLASSES" \
		-sourcepath "$programs" "$programs"/oncemq/{Differential,Remote}.java
	PATH=$jdk/bin:$PATH
	client_test ./clients/qpid -run=TestLayer
	long client_test ./clients/interop -run=TestLayer # only the long form uses javax.jms
	;;
spring-*) # Spring needs Java 17
	needs "$toolchains/openjdk-$version/ready" jms
	PATH=$toolchains/openjdk-$version/bin:$PATH
	client_test ./guarantees/delivery -run=TestJMSLayer
	;;
oldest-database) # one package tests the inboxes and outboxes of both Go and Python
	python=$toolchains/python-$(oldest Python)
	needs tests "$python/libraries"
	GOTOOLCHAIN=go$(oldest Go) ONCEMQ_PYTHON=$python/bin/python client_test ./guarantees/database
	;;
newest-database) # most drivers are only in the long form of the table of scenarios
	drivers=$PWD/.cache/newest-drivers
	install_newest_drivers "$drivers"
	GOTOOLCHAIN=go$(newest Go)
	export GOTOOLCHAIN ONCEMQ_PYTHON=$drivers/python/bin/python ONCEMQ_NODE_PACKAGES=$drivers
	client_test -modfile="$drivers/go.mod" ./clients/javascript -run=TestInbox
	client_test -modfile="$drivers/go.mod" ./guarantees/database -skip=TestDatabaseWorkHappensOnce
	long client_test -modfile="$drivers/go.mod" ./guarantees/database -run=TestDatabaseWorkHappensOnce
	;;
*) unknown "$1" ;;
esac
