package clients

import (
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
)

// ClassicJars names the jars of ActiveMQ Classic's broker, which include its client.
const ClassicJars = "classic-6.1.8"

// Classic is a real ActiveMQ Classic broker on loopback, with its scheduler and a KahaDB that syncs every commit. It
// keeps its data and addresses across restarts. Its methods belong to the test's goroutine.
type Classic struct {
	// OpenWire and AMQP are the addresses of its connectors, as host:port.
	OpenWire, AMQP string

	tb      testing.TB
	args    []string
	process *Program
}

// StartClassic starts a broker that dies with the test. If config is not empty, it is the path of an activemq.xml
// whose broker element has start="false" and no connectors.
func StartClassic(tb testing.TB, config string) *Classic {
	tb.Helper()
	addrs, err := localcluster.FreeAddrs(2)
	if err != nil {
		tb.Fatal(err)
	}
	c := &Classic{OpenWire: addrs[0], AMQP: addrs[1], tb: tb}
	c.args = []string{"ClassicBroker", tb.TempDir(), c.OpenWire, c.AMQP}
	if config != "" {
		c.args = append(c.args, config)
	}
	c.Start()
	return c
}

// Start starts the broker after Kill, and waits until it serves.
func (c *Classic) Start() {
	c.tb.Helper()
	c.process = Start(c.tb, ClassicJars, c.args...)
	c.process.Expect("ready")
}

// Kill is kill -9, and returns when the process is gone.
func (c *Classic) Kill() { c.process.Kill() }
