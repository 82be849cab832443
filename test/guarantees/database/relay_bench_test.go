package database

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	benchBlocked = 100_000
	benchRows    = 10_000
	benchPairs   = 5
)

// BenchmarkRelayBesideBlockedRows compares the rates of two relays, of which one has blocked rows in its table. A third
// of those are for a queue that refuses them, a third for one that holds its senders back, and a third in one group.
func BenchmarkRelayBesideBlockedRows(b *testing.B) {
	for _, driver := range []string{"pgx", "sqlite", "mysql"} {
		for _, language := range []string{"go", "python"} {
			b.Run(driver+"/"+language, func(b *testing.B) { compareRelays(b, driver, language) })
		}
	}
}

func compareRelays(b *testing.B, driver, language string) {
	cluster.NeedSetup(b, pythonLibraries)
	node := newBroker(b)
	node.setPolicy("open", map[string]any{"max-messages": 1000, "when-full": "ring"})
	free := outboxSite{b, node, newDatabase(b, driver), "oncemq_outbox"}
	crowded := outboxSite{b, node, newDatabase(b, driver), "oncemq_outbox"}
	crowded.goProgram(0).create()
	for queue, whenFull := range map[string]string{"refusing": "refuse", "holding": "hold", "grouped": "refuse"} {
		crowded.fill(queue, whenFull)
	}
	crowded.insert(benchBlocked, "refusing", "holding", "grouped")
	began := time.Now()
	for _, s := range []outboxSite{free, crowded} {
		var p outboxProgram = s.goProgram(0)
		if language != "go" {
			p = s.start(language)
		}
		p.create()
		p.relay()
		s.relayRate() // a warm-up, which also waits until the blocked rows are marked
	}
	b.ReportMetric(time.Since(began).Seconds(), "s-warm-up")
	var without, beside, ratios []float64
	for i := range benchPairs {
		without = append(without, free.relayRate())
		beside = append(beside, crowded.relayRate())
		ratios = append(ratios, beside[i]/without[i])
	}
	want(b, "blocked rows", crowded.goProgram(0).status().BlockedRows, benchBlocked)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(without), "rows/s-without")
	b.ReportMetric(median(beside), "rows/s-beside")
	b.ReportMetric(median(ratios), "ratio")
	if median(ratios) < 0.5 {
		b.Errorf("beside blocked rows, the relay has less than half of its rate: %.2f", ratios)
	}
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// BenchmarkJavaRelay compares the rates of Java's relay and Go's, once the JVM has compiled its code.
func BenchmarkJavaRelay(b *testing.B) {
	for _, driver := range javaDatabases {
		b.Run(driver, func(b *testing.B) { compareJavaWithGo(b, driver) })
	}
}

func compareJavaWithGo(b *testing.B, driver string) {
	node := newBrokerFor(b, time.Hour)
	node.setPolicy("open", map[string]any{"max-messages": 1000, "when-full": "ring"})
	inGo := outboxSite{b, node, newDatabase(b, driver), "oncemq_outbox"}
	inJava := outboxSite{b, node, newDatabase(b, driver), "oncemq_outbox"}
	for _, p := range []outboxProgram{inGo.goProgram(0), inJava.start("java")} {
		p.create()
		p.relay()
	}
	var goRates, javaRates, ratios []float64
	for i := range 2 * benchPairs { // the first half is a warm-up
		goRates = append(goRates, inGo.relayRate())
		javaRates = append(javaRates, inJava.relayRate())
		ratios = append(ratios, javaRates[i]/goRates[i])
	}
	ratio := median(ratios[benchPairs:])
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(goRates[benchPairs:]), "rows/s-go")
	b.ReportMetric(median(javaRates[benchPairs:]), "rows/s-java")
	b.ReportMetric(ratio, "ratio")
	if ratio < 0.5 {
		b.Errorf("Java's relay has less than half of Go's rate: %.2f", ratios)
	}
}

// insert commits n rows of 200 bytes for the addresses in turn, faster than Add would, and returns the last seq. Those
// for "grouped" have a group.
func (s outboxSite) insert(n int, addresses ...string) (last int64) {
	literal := "x'%x'"
	if s.db.source.Driver == "pgx" {
		literal = `'\x%x'`
	}
	tx := must(s.db.Begin())
	var values []string
	for i := range n {
		m := &oncemq.Message{To: addresses[i%len(addresses)], DuplicateID: newName(), Data: make([]byte, 200)}
		order := made.Load()
		if m.To == "grouped" {
			m.GroupID, order = "g", 0
		}
		values = append(values, fmt.Sprintf("(%d,"+literal+")", order, must(m.MarshalBinary())))
		if len(values) == 500 || i == n-1 {
			must(tx.Exec("INSERT INTO " + s.table + " (order_key, message) VALUES " + strings.Join(values, ",")))
			values = nil
		}
	}
	check(tx.QueryRow("SELECT MAX(seq) FROM " + s.table).Scan(&last))
	check(tx.Commit())
	return last
}

// relayRate adds rows that can go, and returns how many go in a second once the relay has begun. It waits only for
// single rows, because counting all would take longer in the larger table.
func (s outboxSite) relayRate() float64 {
	last := s.insert(benchRows, "open")
	await := func(seq int64) time.Time {
		for tick := time.Tick(5 * time.Millisecond); s.db.count(fmt.Sprint(s.table, " WHERE seq = ", seq)) > 0; {
			<-tick
		}
		return time.Now()
	}
	began := await(last - benchRows + 1)
	left := s.db.count(fmt.Sprint(s.table, " WHERE seq > ", last-benchRows)) // one commit can delete thousands
	return float64(left) / await(last).Sub(began).Seconds()
}
