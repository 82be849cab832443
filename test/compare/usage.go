package main

import (
	"math"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"
)

// usage is who had the cores while a run was measured.
type usage struct {
	// CPU is the µs that all nodes took for an operation, Client those of its clients.
	CPU, Client float64 `json:",omitempty"`
	// Idle is the percentage of the machine that nobody used.
	Idle float64 `json:",omitempty"`
}

// reading is the µs that were used, or not, up to a moment.
type reading struct {
	at                  time.Time
	nodes, client, idle float64
}

// idle is the µs in which a core had nothing to do but wait, for a disk perhaps (proc(5)).
func idle() float64 {
	f := strings.Fields(read("/proc/stat"))
	return 1e4 * (number(f[4]) + number(f[5]))
}

func readCores(nodes []int) reading {
	clients := []int{os.Getpid()}
	if pid := javaPID.Load(); pid != 0 {
		clients = append(clients, int(pid))
	}
	return reading{time.Now(), cpu(nodes), cpu(clients), idle()}
}

// span is the measured part of a run: filling a queue isn't consuming, and opening 2,000 connections isn't sending. It is safe for concurrent use.
type span struct {
	broker broker
	begun  func() // is called at each beginning; may be nil

	mu       sync.Mutex
	from, to reading
}

// begin lets the span begin anew.
func (s *span) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.from, s.to = readCores(s.broker.pids()), reading{}
	if s.begun != nil {
		s.begun()
	}
}

// end ends the span, unless it has ended.
func (s *span) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.to.at.IsZero() {
		s.to = readCores(s.broker.pids())
	}
}

// between is the usage from one reading to a later one, at so many operations a second.
func between(from, to reading, perS float64) usage {
	seconds := to.at.Sub(from.at).Seconds()
	if perS == 0 || seconds <= 0 {
		return usage{}
	}
	return usage{
		CPU: math.Round((to.nodes - from.nodes) / seconds / perS), Client: math.Round((to.client - from.client) / seconds / perS),
		Idle: math.Round((to.idle - from.idle) / seconds / 1e4 / float64(runtime.NumCPU())),
	}
}
