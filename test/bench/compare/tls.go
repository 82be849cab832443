package main

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// identity is one certificate for all nodes of all brokers, in the forms that they read. Its methods return the
// settings that put TLS on every link, for clients and between nodes. A nil identity leaves them all plain.
type identity struct {
	ca, cert, key, keyStore, trustStore, secret string // paths
}

// secured is the identity of the brokers that are running, or nil.
var secured *identity

const storePassword = "compare"

func newIdentity() *identity {
	dir := must(os.MkdirTemp(scratch, "tls"))
	id := &identity{
		ca: dir + "/ca.pem", cert: dir + "/cert.pem", key: dir + "/key.pem",
		keyStore: dir + "/keys.p12", trustStore: dir + "/trust.p12", secret: dir + "/secret",
	}
	run := func(format string, args ...any) { output(strings.Fields(fmt.Sprintf(format, args...))...) }
	const request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
	run(request+"-subj /CN=ca -out %s -keyout %[1]s.key", id.ca)
	run(request+"-subj /CN=localhost -out %s -keyout %s -CA %s -CAkey %[3]s.key -addext basicConstraints=CA:FALSE "+
		"-addext subjectAltName=IP:127.0.0.1,DNS:localhost", id.cert, id.key, id.ca)
	run("openssl pkcs12 -export -in %s -inkey %s -out %s -passout pass:%s", id.cert, id.key, id.keyStore, storePassword)
	run("keytool -importcert -noprompt -file %s -keystore %s -storepass %s", id.ca, id.trustStore, storePassword)
	check(os.WriteFile(id.secret, []byte(rand.Text()+rand.Text()), 0o600))
	return id
}

// client returns the configuration of a Go client, or nil.
func (id *identity) client() *tls.Config {
	if id == nil {
		return nil
	}
	config := must(certs.Client(id.ca, "", ""))
	config.ServerName = "127.0.0.1"
	return config
}

// urls changes the scheme of AMQP URLs.
func (id *identity) urls(plain string) string {
	if id == nil {
		return plain
	}
	return strings.ReplaceAll(plain, "amqp://", "amqps://")
}

func (id *identity) qpidURL(plain string) string {
	if id == nil {
		return plain
	}
	return id.urls(plain) + "?transport.trustStoreLocation=" + id.trustStore +
		"&transport.trustStorePassword=" + storePassword
}

// oncemqFlags implements localcluster.Config.Network. id must not be nil.
func (id *identity) oncemqFlags(n *localcluster.Node, all []*localcluster.Node) []string {
	var members []string
	for _, m := range all {
		members = append(members, fmt.Sprintf("mq%d=%s", m.ID, m.Peer))
	}
	return []string{
		"--name", fmt.Sprint("mq", n.ID), "--members", strings.Join(members, ","), "--peer-listen", n.Peer,
		"--cluster-secret-file", id.secret,
		"--listen", "off", "--listen-tls", n.AMQP, "--tls-cert", id.cert, "--tls-key", id.key,
	}
}

// natsBlock goes into a server's settings, and into those of its cluster.
func (id *identity) natsBlock() string {
	if id == nil {
		return ""
	}
	return fmt.Sprintf("\ntls {cert_file: %q, key_file: %q, ca_file: %q}\n", id.cert, id.key, id.ca)
}

func (id *identity) kafkaSettings(plain string) string {
	if id == nil {
		return plain
	}
	return strings.Replace(plain, "PLAINTEXT:", "SSL:", 1) + fmt.Sprintf(`inter.broker.listener.name=SSL
listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL
ssl.keystore.location=%s
ssl.truststore.location=%s
ssl.keystore.password=%s
ssl.truststore.password=%[3]s
`, id.keyStore, id.trustStore, storePassword)
}

func (id *identity) artemisSettings(plain string) string {
	if id == nil {
		return plain
	}
	serve := fmt.Sprintf("${0}sslEnabled=true;keyStorePath=%s;keyStorePassword=%s;", id.keyStore, storePassword)
	dial := fmt.Sprintf("?sslEnabled=true;trustStorePath=%s;trustStorePassword=%s", id.trustStore, storePassword)
	text := regexp.MustCompile(`<acceptor name=[^?]*\?`).ReplaceAllString(plain, serve)
	return strings.ReplaceAll(text, "</connector>", dial+"</connector>")
}

// rabbitListener returns the settings for a node's client port.
func (id *identity) rabbitListener(port int) string {
	if id == nil {
		return fmt.Sprintf("listeners.tcp.default = %d\n", port)
	}
	return fmt.Sprintf(`listeners.tcp = none
listeners.ssl.default = %d
ssl_options.cacertfile = %s
ssl_options.certfile = %s
ssl_options.keyfile = %s
ssl_options.verify = verify_none
ssl_options.fail_if_no_peer_cert = false
`, port, id.ca, id.cert, id.key)
}

// erlangFlags are for the links between RabbitMQ's nodes.
func (id *identity) erlangFlags() string {
	if id == nil {
		return ""
	}
	return fmt.Sprintf("-proto_dist inet_tls -ssl_dist_opt server_certfile %s -ssl_dist_opt server_keyfile %s "+
		"-ssl_dist_opt client_cacertfile %s",
		id.cert, id.key, id.ca)
}
