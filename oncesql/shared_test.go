package oncesql

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"
)

// readShared reads a file that the libraries of all languages compare themselves with.
func readShared(t *testing.T, name string, into any) {
	text, err := os.ReadFile("../testdata/" + name)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestDDLIsThatOfAllLanguages(t *testing.T) {
	var examples []struct {
		Of, Table  string
		Database   Database
		Statements []string
	}
	if readShared(t, "sql-ddl.json", &examples); len(examples) == 0 {
		t.Fatal("no examples")
	}
	for _, e := range examples {
		got, err := map[string]func(Database) ([]string, error){
			"inbox":   (&Inbox{Table: e.Table}).DDL,
			"outbox":  (&Outbox{Table: e.Table}).DDL,
			"commits": (&LastResource{Table: e.Table}).DDL,
			"service": (&Service[*sql.Tx]{&service{pool: poolOf(nil)}}).DDL,
		}[e.Of](e.Database)
		if err != nil || !slices.Equal(got, e.Statements) {
			t.Errorf("%s %q on %s: %q, %v; want %q", e.Of, e.Table, e.Database, got, err, e.Statements)
		}
	}
}

func TestLimitsAreThoseOfAllLanguages(t *testing.T) {
	var shared struct {
		Transactions []struct {
			Name         string
			Limit        time.Duration `json:"limit_ms"`
			Server, Sets map[string]int64
		}
		Times map[string]int64 `json:"times_ms"`
		Place map[Database]string
	}
	if readShared(t, "sql-limits.json", &shared); len(shared.Transactions) == 0 {
		t.Fatal("no examples")
	}
	for _, e := range shared.Transactions {
		tables := &preparedTables{outbox: new(Outbox)}
		for name, millis := range e.Server {
			tables.limits = append(tables.limits, serverLimit{name, millis})
		}
		var want []string
		for name, millis := range e.Sets {
			want = append(want, fmt.Sprint(name, "=", millis))
		}
		got := tables.optionsFor(sql.LevelDefault, e.Limit*time.Millisecond).limits
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", e.Name, got, want)
		}
	}
	times := map[string]int64{
		"transaction": defaultTimeout.Milliseconds(), "stop_grace": defaultStopGrace.Milliseconds(),
		"relay_silence": silenceLimit.Milliseconds(), "claim_check": claimCheckEvery.Milliseconds(),
		"claim_broker_wait": claimBrokerWait.Milliseconds(), "claim_owner_wait": claimOwnerWait.Milliseconds(),
	}
	if !maps.Equal(times, shared.Times) {
		t.Errorf("times %v, want %v", times, shared.Times)
	}
	places := map[Database]string{PostgreSQL: placeSQL[postgres], MySQL: placeSQL[mysql]}
	if !maps.Equal(places, shared.Place) {
		t.Errorf("places %q, want %q", places, shared.Place)
	}
}
