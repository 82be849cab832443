package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// Service is a program's one connection between the broker and its database. It handles messages (see [Handle]), and
// runs transactions that can send. The rows and the messages of each commit together, once. It owns the client, an
// [Inbox], an [Outbox] and its relay, and their time limits; docs/messaging/service.md has the rules.
//
// Tx is *sql.Tx, or pgx.Tx for a service from package oncepgx. A Service is safe for concurrent use.
type Service[Tx any] struct{ core *service }

// ServiceOptions configures a Service. Nil or the zero value selects the defaults.
type ServiceOptions struct {
	// Timeout limits each call of a handler, and each Transaction. The default is 30 s.
	Timeout time.Duration
	// StopGrace is how long running handlers can go on when the service stops. The default is 8 s.
	StopGrace time.Duration
	// Isolation is the level of the transactions of handlers and of Transaction. The default is the database's.
	Isolation sql.IsolationLevel
	// NoRelay leaves the sending of stored messages to other processes.
	NoRelay bool
	// NoCreateTables leaves the tables to a migration tool; see [Service.DDL].
	NoCreateTables bool
	// InboxTable and OutboxTable name the tables. The defaults are oncemq.inbox and oncemq.outbox on PostgreSQL, and
	// elsewhere oncemq_inbox and oncemq_outbox. A program that has used an Inbox or an Outbox must name their tables,
	// with the same spelling.
	InboxTable, OutboxTable string
	// AcceptCrashLoss is as for an [Inbox].
	AcceptCrashLoss bool
	// CleanAfter is the age at which the inbox forgets a message; see [Inbox.Clean]. With 0, it never does.
	CleanAfter time.Duration
	// OnError receives every error that the service recovers from. That of a handler is an *oncemq.ConsumeError. Calls do
	// not overlap. If OnError is nil, the errors go to Client.Logger or slog.Default(), at the debug level for
	// oncemq.RetryAfter.
	OnError func(error)
	// Tracing, if not nil, traces each Send and each call of a handler. It replaces Client.Tracing.
	Tracing oncemq.Tracer
	// Client has further settings for the connection to the broker, such as TLS. Its Name defaults to the service's.
	Client oncemq.Config
}

// service is the part of a Service that does not depend on the type of its transactions.
type service struct {
	name, urls string
	opts       ServiceOptions
	pool       backend.Database
	tables     serviceTables
	life       life
	news       news
	reporting  sync.Mutex
}

const (
	defaultTimeout   = 30 * time.Second
	defaultStopGrace = 8 * time.Second
)

// NewService returns a service on a pool of database/sql, which it does not close. It changes no setting of that,
// except SQLite's as in [Inbox.AcceptCrashLoss]. name is that of its inbox and of its subscriptions, so all instances
// must use the same. urls is as for [oncemq.Dial].
//
// NewService checks its arguments, but connects to nothing. For PostgreSQL, open db with oncepgx.Open.
func NewService(name, urls string, db *sql.DB, opts *ServiceOptions) (*Service[*sql.Tx], error) {
	if db == nil {
		return nil, errors.New("oncesql: the service's database is nil")
	}
	s := new(Service[*sql.Tx])
	if err := s.init(name, urls, poolOf(db), opts); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Service[Tx]) init(name, urls string, pool backend.Database, opts *ServiceOptions) error {
	s.core = &service{name: name, urls: urls, pool: pool, opts: *cmp.Or(opts, new(ServiceOptions))}
	s.core.news.wake = make(chan struct{}, 1)
	s.core.tables.preparing = make(chan struct{}, 1)
	return s.core.complete()
}

// complete checks the arguments, and fills in the defaults.
func (s *service) complete() error {
	o := &s.opts
	if s.name == "" {
		return errors.New("oncesql: the service needs a name, which is the same in all its instances")
	}
	if o.Timeout < 0 || o.StopGrace < 0 || o.CleanAfter < 0 {
		return errors.New("oncesql: ServiceOptions.Timeout, StopGrace and CleanAfter must not be negative (0 is the default)")
	}
	err := cmp.Or(checkIsolation(o.Isolation),
		checkTableName(cmp.Or(o.InboxTable, inboxTable)), checkTableName(cmp.Or(o.OutboxTable, outboxTable)))
	if err != nil {
		return err
	}
	o.Timeout, o.StopGrace = cmp.Or(o.Timeout, defaultTimeout), cmp.Or(o.StopGrace, defaultStopGrace)
	o.Client.Name = cmp.Or(o.Client.Name, s.name)
	if o.Tracing != nil {
		o.Client.Tracing = o.Tracing
	}
	// Dial checks its arguments before it looks at the context.
	ended, end := context.WithCancel(context.Background())
	end()
	if _, err := oncemq.Dial(ended, s.urls, &o.Client); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func checkIsolation(level sql.IsolationLevel) error {
	switch level {
	case sql.LevelDefault, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable:
		return nil
	default:
		return fmt.Errorf("oncesql: the isolation level is %v: want Read Committed, Repeatable Read or Serializable", level)
	}
}

func (s *service) report(err error) {
	s.reporting.Lock()
	defer s.reporting.Unlock()
	if s.opts.OnError != nil {
		s.opts.OnError(err)
		return
	}
	log := cmp.Or(s.opts.Client.Logger, slog.Default())
	log.Log(context.Background(), received.LogLevel(err), "oncesql: the service goes on", "service", s.name, "err", err)
}

// Send stores a message in tx, so that it is sent once if tx commits. tx is that of a handler or of
// [Service.Transaction], or one that the caller has begun in the same database. Send needs neither the broker nor
// Start, and once the tables exist no other connection than that of tx.
//
// The body is value as JSON. fields, which may be nil, has the rest of the message, such as its GroupID. A value of the
// type *oncemq.Message is sent as it is instead, and fields must then be nil. [Outbox.Add] describes IDs and the order.
//
// With pgx, the service may hold the message back until the next statement or the function's end, which then takes its
// group's lock and reports any error of the database. It does not do so once the function has used a savepoint.
func (s *Service[Tx]) Send(ctx context.Context, tx Tx, address string, value any, fields *oncemq.Message) error {
	return s.SendAll(ctx, tx, []Outgoing{{address, value, fields}})
}

// Outgoing is a message for [Service.SendAll]. Its fields are the arguments of [Service.Send].
type Outgoing struct {
	Address string
	Value   any
	Fields  *oncemq.Message
}

// SendAll is Send for each message in turn, with few statements, as in [Outbox.AddAll].
func (s *Service[Tx]) SendAll(ctx context.Context, tx Tx, all []Outgoing) error {
	messages := make([]*oncemq.Message, len(all))
	for i, x := range all {
		m, err := compose(x.Value, x.Fields)
		if err != nil {
			return err
		}
		m.To, messages[i] = x.Address, m
	}
	q := s.core.pool.QuerierOf(tx)
	end := takeTurn(q) // it may look for the table
	outbox, err := s.core.outboxFor(ctx, q)
	end()
	if err != nil {
		return err
	}
	return outbox.addAll(ctx, q, messages)
}

// compose returns a new message.
func compose(value any, fields *oncemq.Message) (*oncemq.Message, error) {
	if m, isMessage := value.(oncemq.Message); isMessage {
		value = &m
	}
	if m, isMessage := value.(*oncemq.Message); isMessage {
		if m == nil || fields != nil {
			return nil, errors.New("oncesql: Send takes either a message, or a value and its fields")
		}
		return new(*m), nil
	}
	body, err := oncemq.NewJSON(value)
	if err != nil || fields == nil {
		return body, err
	}
	if fields.Value != nil || fields.Data != nil || fields.Sequence != nil {
		return nil, errors.New("oncesql: the fields of Send have a body; to send it, pass that message as the value")
	}
	m := new(*fields)
	m.Value = body.Value
	m.ContentType = cmp.Or(m.ContentType, body.ContentType)
	return m, nil
}

// ErrCommitUnknown means that the database may or may not keep a transaction of a [Service]: the answer to its commit
// was lost, or the standby has not confirmed it. Its rows and its messages still share one fate. Repeat the work only
// in a way that recognises a repeat, as by a unique key.
var ErrCommitUnknown = errors.New("oncesql: the outcome of the commit is unknown")

var errSecondTransaction = errors.New("oncesql: a service's transaction cannot begin inside a handler or another " +
	"transaction, because the two would not commit together: use the transaction that the function was given")

// Transaction calls fn once in a new transaction, and commits if fn returns nil. It needs neither the broker nor Start.
// A nil result means that the work is committed, and that a synchronous standby has it and all that fn has read.
// After any error but [ErrCommitUnknown], nothing is committed, unless fn has ended the transaction itself.
//
// The transaction ends when ctx does, or after ServiceOptions.Timeout, and the error then matches the context's. If a
// statement has failed although fn returns nil, the error is [ErrTxEnded]. Calling Transaction with the context of a
// handler or of another transaction is an error.
func (s *Service[Tx]) Transaction(ctx context.Context, fn func(ctx context.Context, tx Tx) error) error {
	return s.TransactionAt(ctx, s.core.opts.Isolation, fn)
}

// TransactionAt is Transaction at an isolation level. After a failure to serialize, the error matches
// oncemq.ErrRetryLater, and the caller can try again.
func (s *Service[Tx]) TransactionAt(
	ctx context.Context, level sql.IsolationLevel, fn func(ctx context.Context, tx Tx) error,
) error {
	if w := workIn(ctx); w != nil {
		return errSecondTransaction
	}
	if err := checkIsolation(level); err != nil {
		return err
	}
	core := s.core
	t, err := core.prepare(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, core.opts.Timeout)
	defer cancel()
	call := func(ctx context.Context, tx *transaction) error {
		return core.call(ctx, tx, func(native any) error { return new(work).run(ctx, tx, backend.FuncOf(fn), native) })
	}
	options := t.optionsFor(level, core.opts.Timeout)
	err = t.inbox.inCheckedTx(ctx, core.pool.Pool(), options, commitRule{}, call, func(tx *transaction) error {
		if !tx.sends.hasSent.Load() {
			if err := newEntry(t.inbox, core.name, "").confirmRepeat(ctx, tx); err != nil {
				return err
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		return explainCommit(tx.commit(ctx))
	})
	if ended := ctx.Err(); err != nil && ended != nil && !errors.Is(err, ended) {
		return fmt.Errorf("%w: %w", ended, err) // its end closes the connection, which looks like a fault of the network
	}
	return err
}

// explainCommit marks the error of a commit unless the database has refused that.
func explainCommit(err error) error {
	code, answered := codeOf(err)
	if err == nil || errors.Is(err, backend.ErrNotCommitted) || (answered && code.refusesCommit()) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrCommitUnknown, err)
}
