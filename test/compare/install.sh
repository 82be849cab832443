#!/bin/sh
# install.sh DIR: brings the peers from Maven Central, the Go proxy and Debian. RabbitMQ is only unpacked: its package would start a server.
set -eu
mkdir -p "$1/artemis"
cd "$1"
apt-get update -qq
apt-get install -y -qq --no-install-recommends libaio1 $(apt-cache depends rabbitmq-server | awk '/Depends: erlang-/ && !/hipe/ {print $2}')
apt-get download -qq rabbitmq-server
dpkg-deb -x rabbitmq-server_*.deb rabbit
mvn -q -B dependency:copy -Dartifact=org.apache.activemq:apache-artemis:2.44.0:tar.gz:bin -DoutputDirectory=.
tar -xzf apache-artemis-2.44.0-bin.tar.gz -C artemis --strip-components 1
GOBIN=$PWD go install github.com/nats-io/nats-server/v2@v2.15.3
echo "ActiveMQ Artemis 2.44.0, RabbitMQ $(dpkg-deb -f rabbitmq-server_*.deb Version), NATS 2.15.3" >versions
