package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// Outbox stores messages in a table, in the same SQL transaction as the change that they describe, until Relay sends
// them. The table has these columns:
//
//	seq              increasing number; the primary key
//	order_key        a hash of the address and GroupID, or of the DuplicateID if there is no GroupID
//	message          the encoded AMQP message
//	added_at         when the row was added, in ms since 1970 by the database's clock
//	blocked_address  the address of a row that cannot be sent yet; otherwise empty
//	blocked_reason   why it cannot
//	blocked_group    the order_key of such a row; otherwise NULL
//
// A row is deleted once it is sent. The relay never skips a row whose transaction commits late.
// On MariaDB there is a second table, with the suffix _locks and 65,537 rows.
type Outbox struct {
	// DB is the database that contains the table.
	DB *sql.DB
	// Table is the table's name. The default is oncemq_outbox; see [Inbox.CreateTable].
	Table string
	// AcceptCrashLoss is as for an [Inbox]. A crash can then undo a transaction whose messages were sent.
	AcceptCrashLoss bool
	// Poll is how often a relay checks an empty table and retries failures. The default is 250 ms. Blocked rows are
	// retried after four times as long, or after 1 s if that is shorter.
	Poll time.Duration
	// PollOnly disables PostgreSQL's NOTIFY and LISTEN. Set it if the commit rate is so high that NOTIFY's lock
	// becomes a bottleneck. A [Service] needs no such option, because it notifies after its commits.
	PollOnly bool
	// Logger receives the errors that a relay retries. If nil, slog.Default() is used.
	Logger *slog.Logger
	// SingleWriter promises that all processes always write through the same database server. Without it, Add refuses
	// a message with a GroupID if the database's locks may not be global; see ErrLocalLocks.
	SingleWriter bool
	// Tracing, if not nil, makes a span of each Add, and stores its context in the message. A relay leaves that as it is.
	Tracing oncemq.Tracer

	lazy    lazyTable
	locks   lockCheck
	refusal atomic.Pointer[error] // set while the table is known to serve another cluster
	// original is another cluster whose claim was made in this very database, so a restart does not make that a copy.
	original atomic.Int64
	// emptyCopy is the state of another cluster's claim in which the table was found empty, or nil.
	emptyCopy atomic.Pointer[claimState]
	owner     *service // if it is not nil, its hook takes the place of Logger
}

func (o *Outbox) table(ctx context.Context, q querier) (*table, error) {
	return o.lazy.get(ctx, q, o.Table, outboxTable, o.AcceptCrashLoss)
}

// CreateTable creates the table if it does not exist. If it exists, CreateTable takes no lock and needs no permission
// to create tables, so every process can call it at startup.
//
// It adds the last four columns to a table of v0.5.0 or earlier, which older programs can go on using. If it lacks the
// permission, or cannot lock the table within 2 s, it only logs a warning. Such a table takes messages, but no relay
// sends them, and Status fails.
func (o *Outbox) CreateTable(ctx context.Context) error {
	t, err := o.table(ctx, std{o.DB})
	if err != nil {
		return err
	}
	objects := outboxObjects(t.dialect)
	if o.Table == "" && t.dialect == postgres {
		objects = o.objects(t.database)
	}
	if err := t.create(ctx, o.DB, objects...); err != nil {
		return err
	}
	if err := t.upgrade(ctx, o.DB); err != nil {
		o.warn("the outbox table keeps its old form", err)
	}
	return ctx.Err()
}

func (o *Outbox) warn(what string, err error) {
	if o.owner != nil {
		o.owner.report(fmt.Errorf("oncesql: %s: %w", what, err))
		return
	}
	cmp.Or(o.Logger, slog.Default()).Warn(what, "err", err)
}

// maxMessage is the broker's limit on the size of a message, in bytes.
const maxMessage = 64 << 20

// Add arranges for m to be sent to m.To if tx commits. It neither modifies nor retains m. If m has no DuplicateID, the
// sent message gets a new one. So does a received message whose ID is used up, as by an inbox. In an inbox's function,
// or after tx has recorded a delivery, that ID follows from the handled message and the content of m. Elsewhere, and
// for a redelivered message or the replayed copy of one, it is random.
//
// The TTL and the delay count from this call, and Add refuses a TTL that is not the longer one. A message that expires
// in the table expires on its arrival at the broker.
//
// Messages with the same To and GroupID arrive in commit order. To ensure that, Add locks the pair until tx ends, like
// a row, so it can block or deadlock. Messages without a GroupID take no lock and have no guaranteed order. On
// PostgreSQL, a transaction locks all groups instead once half of the server's lock table is in use, which takes about
// 3,000 groups by default.
//
// The encoded message can have up to 64 MiB. On MariaDB it must also be 1 KiB smaller than max_allowed_packet, which is
// 16 MiB by default, or 64 MiB on MySQL. Add refuses a larger one, and tx stays usable.
//
// Several goroutines may add at once, and then take turns. Add returns ErrTxEnded if tx is no longer open.
// Begin tx with [InTx] to check that at its end too.
func (o *Outbox) Add(ctx context.Context, tx *sql.Tx, m *oncemq.Message) error {
	return o.AddAll(ctx, tx, []*oncemq.Message{m})
}

// AddAll is Add for each message in turn, with few statements. If one is invalid, it adds none. It locks their groups
// in a fixed order, so that two calls do not deadlock.
func (o *Outbox) AddAll(ctx context.Context, tx *sql.Tx, all []*oncemq.Message) error {
	return o.addAll(ctx, std{tx}, all)
}

func (o *Outbox) addAll(ctx context.Context, tx querier, all []*oncemq.Message) (err error) {
	if slices.Contains(all, nil) {
		return errors.New("oncesql: a message for the outbox is nil")
	}
	if refusal := o.refusal.Load(); refusal != nil {
		return *refusal
	}
	defer takeTurn(tx)()
	rows := make([]newRow, len(all))
	for i := 0; i < len(all) && err == nil; i++ {
		m := all[i]
		if o.Tracing != nil {
			var end func(error)
			m, end = o.Tracing.StartSend(ctx, m.To, m)
			defer func() { end(err) }()
		}
		err = rows[i].fill(ctx, tx, m)
	}
	if err == nil && len(rows) > 0 {
		err = o.store(ctx, tx, rows)
	}
	if err == nil {
		return nil
	}
	for _, x := range rows {
		x.part.Forget()
	}
	if code, _ := codeOf(err); code.state == postgresAborted {
		return ErrTxEnded
	}
	return explainOpenRows(ctx, tx, err)
}

// newRow is a message on its way into the table.
type newRow struct {
	order    int64
	encoded  []byte
	hasGroup bool
	part     *received.Row // as from forOutbox
}

func (x *newRow) fill(ctx context.Context, tx querier, m *oncemq.Message) error {
	if m.TTL > 0 && m.TTL <= max(m.DeliveryDelay, time.Until(m.DeliveryTime)) {
		return errors.New("oncesql: the message would expire before it is due: make its TTL longer than its delay")
	}
	own, part, err := forOutbox(m)
	if x.part = part; err == nil {
		err = identify(ctx, tx, &own, recordedWorkOf(m))
	}
	if err == nil {
		x.encoded, err = own.MarshalBinary()
	}
	if err != nil {
		return err
	}
	// Check the encoded form, because a message from ParseMessage is sent as it came, regardless of its fields.
	if m, err = oncemq.ParseMessage(x.encoded); err != nil || m.To == "" || m.DuplicateID == "" {
		return errors.New("oncesql: an outbox message needs its address in To; " +
			"one from ParseMessage needs To and a DuplicateID in its encoded bytes")
	}
	if len(x.encoded) > maxMessage {
		return fmt.Errorf("oncesql: the message is %d bytes; the broker's limit is %d", len(x.encoded), maxMessage)
	}
	x.order, x.hasGroup = orderKey(m.To+"\x00"+cmp.Or(m.GroupID, m.DuplicateID)), m.GroupID != ""
	return nil
}

func orderKey(s string) int64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	return int64(h.Sum64() >> 1)
}
