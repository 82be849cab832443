package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/localcluster"
)

// cluster is an OncemQ cluster with the default settings.
type cluster struct {
	*localcluster.Cluster
	dir string
}

func startBinary(binary string, flags ...string) *cluster {
	return startCluster(localcluster.Config{Binary: binary, Flags: flags})
}

// startCluster starts the nodes, three by default, in a new directory, and waits until they serve.
func startCluster(cfg localcluster.Config) *cluster {
	cfg.Binary = must(filepath.Abs(cfg.Binary))
	cfg.Dir = must(os.MkdirTemp(scratch, "oncemq"))
	cfg.Nodes = cmp.Or(cfg.Nodes, 3)
	if disks.config != nil {
		name := filepath.Base(cfg.Dir)
		cfg.Data = func(node int) string { return disks.nodeDir(fmt.Sprint(name, "-", node)) }
	}
	c := &cluster{must(localcluster.Start(cfg)), cfg.Dir}
	check(within(time.Minute, c.WaitReady))
	return c
}

func (c *cluster) stop() {
	if failure := recover(); failure != nil { // keep the logs after a failure
		panic(failure)
	}
	check(c.Close())
	check(os.RemoveAll(c.dir))
}

func (c *cluster) leader() *localcluster.Node { return must(c.Leader(ctx)) }
func (c *cluster) create(string) []string     { return strings.Split(c.URLs(c.leader().ID-1), ",") }

func (c *cluster) remove(queue string) {
	for _, name := range []string{queue, queue + ".to"} {
		if err := adminapi.Call(ctx, c.leader().Admin, http.MethodDelete, adminapi.Path("queues", name), nil,
			nil); adminapi.StatusOf(err) != http.StatusNotFound {
			check(err)
		}
	}
}

func (c *cluster) pids() (pids []int) {
	for _, n := range c.Nodes() {
		pids = append(pids, n.PID())
	}
	return pids
}

func (c *cluster) peerPorts() (ports []int) {
	for _, n := range c.Nodes() {
		ports = append(ports, int(netip.MustParseAddrPort(n.Peer).Port()))
	}
	return ports
}

func (c *cluster) prepareKill() (int, func()) {
	n := c.leader()
	n.ExpectEnd()
	return n.PID(), func() {
		n.Wait()
		check(n.Start())
		check(within(3*time.Minute, c.WaitReady))
	}
}

type ourClient struct {
	*oncemq.Client
	queue   string
	session *oncemq.Session
	sender  *oncemq.Sender
	next    func(context.Context) ([]byte, error)
	stop    func() error
	from    *oncemq.Receiver

	transient bool // of the messages that send sends
}

func dialOurs(urls []string) *oncemq.Client {
	return must(oncemq.Dial(ctx, strings.Join(urls, ","), nil))
}

func (*cluster) dial(urls []string, queue string) client {
	c := dialOurs(urls)
	s := must(c.OpenSession(ctx, nil))
	return &ourClient{Client: c, queue: queue, session: s, sender: must(s.NewSender(ctx, queue, nil))}
}

func (c *ourClient) send(ctx context.Context, body []byte) (bench.Op, error) {
	m := oncemq.NewMessage(body)
	m.Transient = c.transient
	r, err := c.sender.SendAsync(ctx, m)
	return r.Wait, err
}

func (c *ourClient) commit(ctx context.Context, body []byte) error {
	return c.session.InTx(ctx, func(tx *oncemq.Tx) (err error) {
		for i := 0; i < batch && err == nil; i++ {
			err = tx.Send(ctx, c.sender, oncemq.NewMessage(body))
		}
		return err
	})
}

func (c *ourClient) receive(bound context.Context) ([]byte, error) {
	if c.next == nil {
		var err error
		c.next, c.stop, err = bench.Consume(ctx, c.Client, c.queue, nil)
		check(err)
	}
	return c.next(bound)
}

func (c *ourClient) move(ctx context.Context) error {
	if c.from == nil {
		c.from = must(c.session.NewReceiver(ctx, c.queue, nil))
	}
	d, err := c.from.Receive(ctx)
	if err != nil {
		return err
	}
	next := &oncemq.Message{Data: d.Message.Data, GroupID: d.Message.GroupID}
	return c.session.InTx(ctx, func(tx *oncemq.Tx) error {
		return errors.Join(tx.Accept(d), tx.Send(ctx, c.sender, next))
	})
}

func (c *ourClient) close() {
	if c.stop != nil {
		check(c.stop())
	}
	check(c.Close(ctx))
}
