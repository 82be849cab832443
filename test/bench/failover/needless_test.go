package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/bench"
)

// BenchmarkNeedlessFailovers counts the connections that clients with the short silence leave in a healthy cluster.
// It is no test, because a machine that stalls for a second makes them leave with good reason.
func BenchmarkNeedlessFailovers(b *testing.B) {
	const handler = 3 * shortSilence
	s := startSecured(b)
	login := &oncemq.Config{CAFile: s.login.ca, Credentials: oncemq.Credentials{User: user, Password: s.login.password}}
	var trials []*trial
	for _, c := range allClients {
		if !c.coldNodes {
			trials = append(trials, s.start(c, shortSilence, handler))
		}
	}
	connections := s.connections()
	report := func(situation string) {
		open := s.connections()
		kept := slices.DeleteFunc(slices.Clone(connections), func(c adminapi.Connection) bool {
			return !slices.ContainsFunc(open, func(other adminapi.Connection) bool { return other.ID == c.ID })
		})
		b.Logf("%s: %d of %d connections were left", situation, len(connections)-len(kept), len(connections))
		connections = kept
	}

	sender := s.Dial(s.urls[0], login)
	for _, t := range trials {
		s.Check(sender.Send(b.Context(), t.queue+".slow", oncemq.NewText("x")))
		s.Nodes[0].AwaitDepth(t.queue+".slow", 0)
	}
	report("beside handlers that compute for " + handler.String())

	flood := bench.Config{
		URLs: s.urls[s.Leader().ID-1], Login: login, Queue: "flood", Connections: 16, Outstanding: 1024, Size: 1024,
		Duration: time.Minute,
	}
	b.Logf("the flood had %.0f sends a second", must(bench.Send(b.Context(), flood)).PerS)
	report("under full load")
	for _, t := range trials {
		t.finish()
	}
}
