package database

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

// probeVariable makes the test binary run as the matrix's probe for Go.
const probeVariable = "ONCEMQ_TEST_PROBE"

func init() {
	command := func(_ *testing.T, argument string) *exec.Cmd {
		cmd := exec.Command(must(os.Executable()), argument)
		cmd.Env = append(os.Environ(), probeVariable+"=1")
		return cmd
	}
	for _, w := range []matrixWay{
		{name: "url", database: "postgres", isURL: true, isFast: true},
		{name: "pgxpool", database: "postgres"},
		{name: "sql", database: "postgres"},
		{name: "sql", database: "mariadb"},
		{name: "sql", database: "mysql9"},
		{name: "sql", database: "sqlite"},
	} {
		w.language, w.command, w.hasBatches = "go", command, true
		if w.database == "mariadb" || w.database == "mysql9" {
			w.lacks = map[string]string{"batch-deadlock": "Its batches take turns from their first send to a group."}
		}
		matrixWays = append(matrixWays, w)
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func runGoProbe(argument string) {
	var config probeConfig
	check(json.Unmarshal([]byte(argument), &config))
	options := &oncesql.ServiceOptions{
		Timeout: seconds(config.Timeout), StopGrace: seconds(config.Grace), CleanAfter: seconds(config.CleanAfter),
		NoRelay: config.NoRelay, NoCreateTables: config.NoCreateTables, Client: oncemq.Config{Failover: patient},
	}
	if config.Way == "sql" {
		db := openForProbe(config.Database)
		db.SetMaxOpenConns(config.PoolSize)
		db.SetMaxIdleConns(10)
		(&goProbe[*sql.Tx]{
			service: must(oncesql.NewService("matrix", config.Broker, db, options)),
			exec: func(ctx context.Context, tx *sql.Tx, statement string) error {
				_, err := tx.ExecContext(ctx, statement)
				return err
			},
			own: func(ctx context.Context, fn func(*sql.Tx) error) error {
				tx := must(db.BeginTx(ctx, nil))
				if err := fn(tx); err != nil {
					return errors.Join(err, tx.Rollback())
				}
				return tx.Commit()
			},
		}).run(config)
		return
	}
	p := &goProbe[pgx.Tx]{exec: func(ctx context.Context, tx pgx.Tx, statement string) error {
		_, err := tx.Exec(ctx, statement)
		return err
	}}
	if config.Way == "url" {
		p.service = must(oncepgx.NewService("matrix", config.Broker, config.Database, options))
	} else {
		sized := fmt.Sprint(config.Database, "&pool_max_conns=", cmp.Or(config.PoolSize, 10))
		pool := must(pgxpool.New(context.Background(), sized))
		p.service = must(oncepgx.NewService("matrix", config.Broker, pool, options))
		p.own = func(ctx context.Context, fn func(pgx.Tx) error) error { return pgx.BeginFunc(ctx, pool, fn) }
	}
	p.run(config)
}

// openForProbe gives the driver no time limit.
func openForProbe(text string) *sql.DB {
	switch u := must(url.Parse(text)); u.Scheme {
	case "sqlite":
		return must(sql.Open("sqlite", u.Path[1:]+"?_pragma=busy_timeout(60000)&_txlock=immediate"))
	case "mysql":
		return must(sql.Open("mysql", fmt.Sprintf("%s@tcp(%s)%s", u.User, u.Host, u.Path)))
	default:
		return must(oncepgx.Open(text))
	}
}

type goProbe[Tx any] struct {
	service *oncesql.Service[Tx]
	exec    func(ctx context.Context, tx Tx, statement string) error
	own     func(ctx context.Context, fn func(Tx) error) error

	released chan struct{}
	release  sync.Once
	printing sync.Mutex
}

func levelOf(name string) sql.IsolationLevel {
	return map[string]sql.IsolationLevel{"serializable": sql.LevelSerializable}[name]
}

func (p *goProbe[Tx]) run(config probeConfig) {
	p.released = make(chan struct{})
	options := &oncesql.HandlerOptions{Concurrency: config.Concurrency, Isolation: levelOf(config.Isolation)}
	handle := func(ctx context.Context, tx Tx, s script) error {
		attempt := oncesql.AttemptOf(ctx)
		p.print(probeLine{Event: "began", Attempt: int(attempt.Number), Message: fmt.Sprint(attempt.Message.ID)})
		defer p.print(probeLine{Event: "ended"})
		if attempt.Number > 1 && s.Later != nil {
			s.Steps = s.Later
		}
		return p.play(ctx, tx, s.Steps)
	}
	if config.Batch == 0 {
		oncesql.Handle(p.service, config.Queue, options, handle)
	} else {
		batches := &oncesql.BatchOptions{
			HandlerOptions: *options, Size: config.Batch, Bytes: config.BatchBytes, Wait: seconds(config.BatchWait),
		}
		oncesql.HandleBatch(p.service, config.Queue, batches, func(ctx context.Context, tx Tx, all []script) (err error) {
			p.print(probeLine{Event: "batch", Size: len(all)})
			for i := 0; i < len(all) && err == nil; i++ {
				err = handle(oncesql.CausedBy(ctx, i), tx, all[i])
			}
			return err
		})
	}
	for commands := json.NewDecoder(os.Stdin); commands.More(); {
		var command probeCommand
		check(commands.Decode(&command))
		go func() {
			result, err := p.obey(context.Background(), command, config.Queue)
			line := probeLine{ID: command.ID, Result: result}
			if err != nil {
				line.Error = err.Error()
			}
			p.print(line)
		}()
	}
}

func (p *goProbe[Tx]) print(line probeLine) {
	p.printing.Lock()
	defer p.printing.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(line))
}

func (p *goProbe[Tx]) obey(ctx context.Context, command probeCommand, queue string) (result probeResult, err error) {
	switch command.Do {
	case "start":
		err = p.service.Start(ctx)
	case "stop":
		err = p.service.Stop(ctx)
	case "health":
		health := p.service.Health(ctx)
		result = probeResult{Database: health.Database, Broker: health.Broker, HandlersHang: health.HandlersHang}
	case "transaction":
		err = p.service.TransactionAt(ctx, levelOf(command.Isolation), func(ctx context.Context, tx Tx) error {
			return p.play(ctx, tx, command.Steps)
		})
	case "own":
		err = p.own(ctx, func(tx Tx) error { return p.play(ctx, tx, command.Steps) })
	case "deliver":
		var delivered oncesql.Result
		delivered, err = p.service.Deliver(ctx, queue, script{Steps: command.Steps})
		result.Outcome = string(delivered.Outcome)
		for _, m := range delivered.Sent {
			result.Sent = append(result.Sent, m.To)
		}
	case "release":
		p.release.Do(func() { close(p.released) })
	}
	return result, err
}

func (p *goProbe[Tx]) play(ctx context.Context, tx Tx, steps []string) (err error) {
	for i := 0; i < len(steps) && err == nil; i++ {
		verb, rest, _ := strings.Cut(steps[i], " ")
		address, word, _ := strings.Cut(rest, " ")
		send := func(group string) error {
			return p.service.Send(ctx, tx, address, struct{}{}, &oncemq.Message{GroupID: group})
		}
		switch verb {
		case "sql":
			err = p.exec(ctx, tx, rest)
		case "repeat":
			for err == nil {
				err = p.exec(ctx, tx, rest)
			}
		case "send":
			err = send(word)
		case "send-batch":
			err = p.service.Send(oncesql.CausedByBatch(ctx), tx, address, struct{}{}, &oncemq.Message{GroupID: word})
		case "send-bare":
			err = p.service.Send(context.Background(), tx, address, struct{}{}, &oncemq.Message{GroupID: word})
		case "later":
			err = oncemq.RetryAfter(time.Hour)
		case "fan":
			for n := 0; n < must(strconv.Atoi(word)) && err == nil; n++ {
				err = send(fmt.Sprint("g", n))
			}
		case "say":
			p.print(probeLine{Event: rest})
		case "hang":
			<-p.released
		case "signal":
			<-ctx.Done()
			p.print(probeLine{Event: "signalled"})
			err = ctx.Err()
		case "fail":
			err = errWork
		case "reject":
			err = oncemq.Reject(errWork)
		}
	}
	return err
}
