package activemq

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var long = testkit.Long()

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a broker behind a relay.
type site struct {
	relay
	cluster *cluster.Cluster // nil for Classic
	urls    []string         // of the relay, by node
	ca      string           // the CA's file, if the URLs need TLS
	runs    int
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	return l
}

func (s *site) relayTCP(t *testing.T, l net.Listener, target string) {
	s.serve(t, l, len(s.urls), func() (net.Conn, error) { return net.Dial("tcp", target) })
	s.urls = append(s.urls, "tcp://"+l.Addr().String())
}

// startNodes starts nodes that advertise the relay, so that no failover leads around it.
func startNodes(t *testing.T, nodes int) *site {
	var listeners []net.Listener
	for range nodes {
		listeners = append(listeners, listen(t))
	}
	s := new(site)
	s.cluster = cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: nodes, Wrap: func(id int) []string {
		return []string{"env", "ONCEMQ_ADVERTISE=" + listeners[id-1].Addr().String()}
	}})
	for i, n := range s.cluster.Nodes {
		s.relayTCP(t, listeners[i], n.AMQP)
	}
	return s
}

// startNodesWithTLS is like startNodes. The relay has the nodes' certificate, and speaks TLS on both sides.
func startNodesWithTLS(t *testing.T, nodes int) *site {
	ca := certstest.New(t)
	cert, key := ca.Issue("server", "127.0.0.1")
	pair, err := tls.LoadX509KeyPair(cert, key)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(ca.Chain(ca.File)[0])
	targets, err := localcluster.FreeAddrs(nodes)
	must(t, err)

	s := &site{ca: ca.File}
	for i, target := range targets {
		l := tls.NewListener(listen(t), &tls.Config{Certificates: []tls.Certificate{pair}})
		s.serve(t, l, i, func() (net.Conn, error) { return tls.Dial("tcp", target, &tls.Config{RootCAs: roots}) })
		s.urls = append(s.urls, "ssl://"+l.Addr().String())
	}
	s.cluster = cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: nodes, Flags: []string{"--tls-cert", cert, "--tls-key", key},
		Wrap: func(id int) []string {
			advertised := strings.TrimPrefix(s.urls[id-1], "ssl://")
			return []string{"env", "ONCEMQ_LISTEN_TLS=" + targets[id-1], "ONCEMQ_ADVERTISE_TLS=" + advertised}
		},
	})
	return s
}

func startClassic(t *testing.T) *site {
	s := new(site)
	s.relayTCP(t, listen(t), clients.StartClassic(t, "").OpenWire)
	s.urls[0] += "?wireFormat.tightEncodingEnabled=false" // the relay reads only the loose encoding
	return s
}

// application is a JVM that has one connection to a site at a time.
type application struct {
	*clients.Program
	t    *testing.T
	site *site
}

func (s *site) start(t *testing.T, client string) application {
	return application{clients.Start(t, client, "CutWork", s.ca), t, s}
}

// open connects with options of the failover transport, and opens a session with new queues for each kind of work.
func (a application) open(options string, kinds ...string) {
	a.t.Helper()
	a.site.runs++
	url := "failover:(" + strings.Join(a.site.urls, ",") + ")?maxReconnectDelay=500&" + options
	if !long {
		url += "&jms.redeliveryPolicy.initialRedeliveryDelay=10&jms.redeliveryPolicy.redeliveryDelay=10"
	}
	a.Ask(fmt.Sprintf("open %s run%d %s", url, a.site.runs, strings.Join(kinds, ",")), "done")
	// On a busy machine the nodes can lose their majority for a moment, and a client may then skip its tokens.
	a.site.needsToken.Store(options == inOrder && !long)
}

// work has each session do a number of jobs, which meet the cut.
func (a application) work(jobs int, c cut) {
	a.t.Helper()
	a.Ask(fmt.Sprint("order ", jobs, " ", c.name), "done")
	if c.holdsCommit {
		a.Ask("hold", "done")
	}
	a.site.set(c.traps...)
	a.Ask("work", "done")
	if !a.site.finish() {
		a.t.Fatalf("%s: the work was done before the cut", c.name)
	}
}

// faults counts what an audit has found.
type faults struct {
	// Lost and Doubled count jobs. An input that is still there beside its output is doubled.
	Lost, Doubled int
	// Dead counts inputs that have become dead letters.
	Dead int
	// The others count attempts. A partial one has stored some of its messages, or one of them twice.
	Partial, FalseCommits, FalseRollbacks int
	// These attempts ended in an error that states no outcome.
	UnknownCommits, UnknownRollbacks int
}

// audit closes the connection, and reads the queues.
func (a application) audit() (f faults) {
	a.t.Helper()
	a.site.needsToken.Store(false)
	must(a.t, json.Unmarshal([]byte(a.Ask("audit", "faults")), &f))
	return f
}
