package oncetest

import (
	"bufio"
	"net"
	"slices"
	"sync"
)

// network carries all bytes to and between nodes. That is where faults are made: the nodes themselves are the product's, as it is.
type network struct {
	running sync.WaitGroup

	mu        sync.Mutex
	changed   *sync.Cond               // a pause or a line has ended
	listeners map[*Node][]net.Listener // of those that live
	paused    map[*Node]bool
	lines     map[*line]bool
	traps     []*trap // for the next commits
}

// line is one connection to a node, from another or, where from is nil, from a client.
type line struct {
	from, to *Node
	in, out  net.Conn
	watch    watch
}

func newNetwork() *network {
	w := &network{listeners: map[*Node][]net.Listener{}, paused: map[*Node]bool{}, lines: map[*line]bool{}}
	w.changed = sync.NewCond(&w.mu)
	return w
}

// plug listens for a node: for its clients, and for each other node.
func (w *network) plug(n *Node) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, from := range n.cluster.Nodes {
		door, target := n.doors[from.index], n.doors[n.index]
		if from == n {
			from, door, target = nil, n.Addr, n.listen
		}
		listener, err := net.Listen("tcp", door)
		if err != nil {
			return err
		}
		w.listeners[n] = append(w.listeners[n], listener)
		w.running.Go(func() {
			for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
				w.connect(&line{from: from, to: n, in: in}, target)
			}
		})
	}
	return nil
}

// unplug undoes plug, and ends all lines of the node.
func (w *network) unplug(n *Node) {
	w.mu.Lock()
	for _, listener := range w.listeners[n] {
		_ = listener.Close()
	}
	delete(w.listeners, n)
	w.mu.Unlock()
	w.cut(func(l *line) bool { return l.from == n || l.to == n })
	w.pause(n, false)
}

// connect completes a line, where both of its ends live.
func (w *network) connect(l *line, target string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.listeners[l.to] != nil && (l.from == nil || w.listeners[l.from] != nil) {
		l.out, _ = net.Dial("tcp", target)
	}
	if l.out == nil {
		_ = l.in.Close()
		return
	}
	w.lines[l] = true
	w.running.Go(func() { w.carry(l, l.in, l.out) })
	w.running.Go(func() { w.carry(l, l.out, l.in) })
}

// carry passes one direction of a line on, until that ends.
func (w *network) carry(l *line, from, to net.Conn) {
	defer w.cut(func(x *line) bool { return x == l })
	r, buffer := bufio.NewReader(from), make([]byte, 32<<10)
	for {
		var b []byte
		var err error
		if l.from == nil {
			b, err = readFrame(r)
		} else {
			var n int
			n, err = r.Read(buffer)
			b = buffer[:n]
		}
		if !w.passes(l, b, to == l.out) || err != nil { // a pause holds the end back as well
			return
		}
		if _, err := to.Write(b); err != nil {
			return
		}
	}
}

// passes waits for the end of pauses, and says whether the bytes go on then.
func (w *network) passes(l *line, b []byte, toNode bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.lines[l] && (w.paused[l.from] || w.paused[l.to]) {
		w.changed.Wait()
	}
	return w.lines[l] && (l.from != nil || !w.drops(&l.watch, b, toNode))
}

// cut ends some lines.
func (w *network) cut(which func(*line) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for l := range w.lines {
		if which(l) {
			delete(w.lines, l)
			_, _ = l.in.Close(), l.out.Close()
			if l.watch.trap != nil {
				close(l.watch.trap.sprung)
			}
		}
	}
	w.changed.Broadcast()
}

func (w *network) pause(n *Node, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused[n] = on
	w.changed.Broadcast()
}

// acting are those of the nodes that live and aren't paused.
func (w *network) acting(nodes []*Node) []*Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return w.listeners[n] == nil || w.paused[n] })
}
