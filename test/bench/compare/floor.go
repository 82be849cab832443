package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/internal/bench"
)

// floorSlots is the number of bodies in a floor node's file, which it overwrites in a circle.
const floorSlots = 16 << 10

// floorNodes is no broker, but does what each must do to confirm a send. Its leader passes the body on to its
// followers, if it has any. Each node writes and syncs it, and the leader answers once a majority has.
type floorNodes struct {
	leader string
	nodes  []int
}

func startFloor(count int) *floorNodes {
	f := &floorNodes{}
	var addresses []string
	for i := range count {
		port := 6600 + 10*count + i
		f.leader = fmt.Sprint("127.0.0.1:", port)
		arguments := []string{must(os.Executable()), "-floor", f.leader}
		if i == count-1 {
			arguments = append(arguments, addresses...)
		}
		f.nodes = append(f.nodes, spawn(must(os.MkdirTemp(scratch, "floor")), arguments...))
		addresses = append(addresses, f.leader)
		awaitPort(port)
	}
	return f
}

func (f *floorNodes) create(string) []string { return []string{f.leader} }
func (f *floorNodes) remove(string)          {}
func (f *floorNodes) pids() []int            { return f.nodes }

// floorNode is one process of the floor.
type floorNode struct {
	file      *os.File
	followers []net.Conn
	stored    int      // bodies so far
	synced    chan int // a follower's number of bodies, after each of its syncs
}

// serveFloor serves one connection after the other, and never returns.
func serveFloor(address string, followers []string) {
	n := &floorNode{file: must(os.Create("bodies")), synced: make(chan int, floorSlots)}
	for range floorSlots * size / os.Getpagesize() { // so that no later sync has to store metadata
		must(n.file.Write(make([]byte, os.Getpagesize())))
	}
	check(n.file.Sync())
	for _, follower := range followers {
		link := must(net.Dial("tcp", follower))
		n.followers = append(n.followers, link)
		go n.countSyncs(link)
	}
	listener := must(net.Listen("tcp", address))
	for {
		n.serve(must(listener.Accept()))
	}
}

func (n *floorNode) countSyncs(link net.Conn) {
	answer := make([]byte, 1)
	for count := 1; ; count++ {
		must(link.Read(answer))
		n.synced <- count
	}
}

// serve answers each body with one byte, until the connection ends.
func (n *floorNode) serve(conn net.Conn) {
	defer func() { check(conn.Close()) }()
	body := make([]byte, size)
	for {
		if _, err := io.ReadFull(conn, body); err != nil {
			return
		}
		n.store(body)
		must(conn.Write(body[:1]))
	}
}

// store returns once this node and one of its followers have synced the body.
func (n *floorNode) store(body []byte) {
	for _, link := range n.followers {
		must(link.Write(body))
	}
	must(n.file.WriteAt(body, int64(n.stored%floorSlots*size)))
	check(unix.Fdatasync(int(n.file.Fd())))
	n.stored++
	for copied := 0; len(n.followers) > 0 && copied < n.stored; {
		copied = <-n.synced
	}
}

type floorClient struct{ conn net.Conn }

func (*floorNodes) dial(urls []string, _ string) client {
	return floorClient{must(net.Dial("tcp", urls[0]))}
}

func (c floorClient) send(_ context.Context, body []byte) (bench.Op, error) {
	_, err := c.conn.Write(body)
	return func(context.Context) error {
		_, err := c.conn.Read(make([]byte, 1))
		return err
	}, err
}

func (floorClient) commit(context.Context, []byte) error    { return errors.ErrUnsupported }
func (floorClient) receive(context.Context) ([]byte, error) { return nil, errors.ErrUnsupported }
func (c floorClient) close()                                { check(c.conn.Close()) }
