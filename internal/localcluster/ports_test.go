package localcluster

import (
	"context"
	"net"
	"os/exec"
	"runtime"
	"sync"
	"testing"
)

func TestFreeAddrsNeverRepeat(t *testing.T) {
	given := map[string]bool{}
	for range 300 {
		addrs, err := FreeAddrs(3)
		if err != nil {
			t.Fatal(err)
		}
		for _, addr := range addrs {
			if given[addr] {
				t.Fatalf("%s was given twice", addr)
			}
			given[addr] = true
			if claim(addr) {
				t.Fatalf("another process might be given %s", addr)
			}
		}
	}
}

// A child process has a copy of each of its parent's sockets until it has loaded its program.
func TestFreeAddrsAreFreeWhileProcessesStart(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only on Linux")
	}
	ctx, stop := context.WithCancel(t.Context())
	var starters sync.WaitGroup
	defer starters.Wait()
	defer stop()
	for range 4 {
		starters.Go(func() {
			for ctx.Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 1000 {
		addrs, err := FreeAddrs(1)
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", addrs[0])
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
