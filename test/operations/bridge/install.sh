#!/bin/sh
# install.sh DIR: fetches the brokers that the long tests of bridges run, from Maven Central and conda-forge.
set -eu
artemis=2.44.0 openmq=6.5.0 rabbit=4.2.5
command -v micromamba >/dev/null || { echo "RabbitMQ comes from conda-forge: install micromamba first" >&2; exit 1; }
mkdir -p "$1/artemis" "$1/openmq"
cd "$1"
fetch() { mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy -Dartifact="$1" -DoutputDirectory=.; }

fetch "org.apache.activemq:apache-artemis:$artemis:tar.gz:bin"
tar -xzf "apache-artemis-$artemis-bin.tar.gz" -C artemis --strip-components 1
fetch "org.glassfish.mq:mq-distribution:$openmq:zip"
(cd openmq && jar xf "../mq-distribution-$openmq.zip" && chmod +x mq/bin/*)
[ -d rabbit ] || micromamba create -q -y -p "$PWD/rabbit" -c conda-forge "rabbitmq-server=$rabbit"
touch ready
