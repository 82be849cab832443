package nowait

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestQuietReadsEndLikeOrdinaryOnes(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer func() { _ = ln.Close() }()
	other, err := net.Dial("tcp", ln.Addr().String())
	testkit.Must(t, err)
	socket, err := ln.Accept()
	testkit.Must(t, err)
	c := QuietReads(socket)

	testkit.Must(t, c.SetReadDeadline(time.Now()))
	if _, err := io.ReadAll(c); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the deadline: %v", err)
	}
	testkit.Must(t, c.SetReadDeadline(time.Time{}))
	sent := strings.Repeat("0123456789", 1<<20)
	go func() {
		_, _ = io.WriteString(other, sent)
		_ = other.Close()
	}()
	if got, err := io.ReadAll(c); err != nil || string(got) != sent {
		t.Errorf("read %d of %d bytes: %v", len(got), len(sent), err)
	}
	testkit.Must(t, c.Close())
	if _, err := io.ReadAll(c); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestTimerFiresAtItsLatestSettingEvenIfThatHasPassed(t *testing.T) {
	for name, newTimer := range map[string]func(func()) Timer{"runtime": RuntimeTimer, "system": SystemTimer} {
		fired := make(chan struct{}, 1)
		timer := newTimer(func() { fired <- struct{}{} })
		for _, after := range []time.Duration{time.Millisecond, 0, -time.Second} {
			timer.Set(time.Hour)
			timer.Set(after)
			select {
			case <-fired:
			case <-time.After(testkit.Patience):
				t.Fatalf("the %s timer has not fired after %v", name, after)
			}
		}
		timer.Close()
	}
}
