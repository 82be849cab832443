// Proxy forwards TCP, adds a delay to each round trip, and counts what PostgreSQL's clients send.
//
//	proxy [-delay DURATION] [-count LISTEN] LISTEN=TARGET...
//
// Each line on its input makes it print the round trips and statements so far. It ends with its input.
package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

var (
	delay   = flag.Duration("delay", 0, "what each round trip takes")
	counted = flag.String("count", "", "the address whose clients are counted")

	trips, statements atomic.Int64
	delayed           = make(chan chunk, 1<<16)
)

// chunk is what one read has returned.
type chunk struct {
	due  time.Time
	to   net.Conn
	data []byte // nil closes
}

func main() {
	flag.Parse()
	go passDelayed()
	for _, pair := range flag.Args() {
		address, target, _ := strings.Cut(pair, "=")
		listener, err := net.Listen("tcp", address)
		if err != nil {
			log.Fatal(err)
		}
		go serve(listener, target, address == *counted)
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		fmt.Println(trips.Load(), statements.Load())
	}
}

// passDelayed sleeps in the kernel, because Go's timers round a short sleep up to whole milliseconds.
func passDelayed() {
	for c := range delayed {
		for time.Until(c.due) > 0 {
			wait := syscall.NsecToTimespec(int64(time.Until(c.due)))
			_ = syscall.Nanosleep(&wait, nil) // a signal only ends it early
		}
		c.pass()
	}
}

func (c chunk) pass() {
	if c.data == nil {
		_ = c.to.Close()
	} else {
		_, _ = c.to.Write(c.data) // the other direction notices a closed connection
	}
}

func serve(listener net.Listener, target string, isCounted bool) {
	for {
		near, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		far, err := net.Dial("tcp", target)
		if err != nil {
			_ = near.Close()
			continue
		}
		go func() {
			_, _ = io.Copy(near, far)
			_ = near.Close()
		}()
		go forward(near, far, isCounted)
	}
}

func forward(near, far net.Conn, isCounted bool) {
	var count counter
	buffer := make([]byte, 256<<10)
	for {
		n, err := near.Read(buffer)
		c := chunk{due: time.Now().Add(*delay), to: far}
		if err == nil {
			c.data = bytes.Clone(buffer[:n])
		}
		if isCounted {
			count.read(c.data)
		}
		if *delay == 0 {
			c.pass()
		} else {
			delayed <- c
		}
		if err != nil {
			return
		}
	}
}

// counter takes a write that holds a Query or a Sync for one round trip.
type counter struct {
	rest     []byte
	typeSize int // 0 until the startup message, before which messages have no type
}

func (c *counter) read(data []byte) {
	const lengthSize, sslRequestSize = 4, 8
	c.rest = append(c.rest, data...)
	waits := false
	for len(c.rest) >= c.typeSize+lengthSize {
		size := c.typeSize + int(binary.BigEndian.Uint32(c.rest[c.typeSize:]))
		if len(c.rest) < size {
			break
		}
		switch kind := c.rest[0]; {
		case c.typeSize == 0:
			if size > sslRequestSize {
				c.typeSize = 1
			}
		case kind == 'Q':
			waits = true
			text := bytes.TrimRight(c.rest[1+lengthSize:size], "\x00; \n")
			statements.Add(int64(1 + bytes.Count(text, []byte(";"))))
		case kind == 'S':
			waits = true
		case kind == 'E':
			statements.Add(1)
		}
		c.rest = c.rest[size:]
	}
	if waits {
		trips.Add(1)
	}
}
