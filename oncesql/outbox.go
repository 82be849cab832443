package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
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
	// becomes a bottleneck.
	PollOnly bool
	// Logger receives the errors that a relay retries. If nil, slog.Default() is used.
	Logger *slog.Logger
	// SingleWriter promises that all processes always write through the same database server. Without it, Add refuses
	// a message with a GroupID if the database's locks may not be global; see ErrLocalLocks.
	SingleWriter bool
	// Tracing, if not nil, makes a span of each Add, and stores its context in the message. A relay leaves that as it is.
	Tracing oncemq.Tracer

	lazy  lazyTable
	locks lockCheck
	owner *service // if it is not nil, its hook takes the place of Logger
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
// Add returns ErrTxEnded if tx is no longer open. Begin tx with [InTx] to check that at its end too.
func (o *Outbox) Add(ctx context.Context, tx *sql.Tx, m *oncemq.Message) error {
	return o.addIn(ctx, std{tx}, m)
}

func (o *Outbox) addIn(ctx context.Context, tx querier, m *oncemq.Message) (err error) {
	if m.TTL > 0 && m.TTL <= max(m.DeliveryDelay, time.Until(m.DeliveryTime)) {
		return errors.New("oncesql: the message would expire before it is due: make its TTL longer than its delay")
	}
	if o.Tracing != nil {
		var end func(error)
		m, end = o.Tracing.StartSend(ctx, m.To, m)
		defer func() { end(err) }()
	}
	own, row, err := forOutbox(m)
	if err != nil {
		return err
	}
	if err = identify(ctx, tx, &own, recordedWorkOf(m)); err == nil {
		err = o.add(ctx, tx, own, row)
	}
	if err != nil {
		row.Forget()
	}
	if code, _ := codeOf(err); code.state == postgresAborted {
		return ErrTxEnded
	}
	return explainOpenRows(ctx, tx, err)
}

func (o *Outbox) add(ctx context.Context, tx querier, own oncemq.Message, row *received.Row) error {
	encoded, err := own.MarshalBinary()
	if err != nil {
		return err
	}
	// Check the encoded form, because a message from ParseMessage is sent as it came, regardless of its fields.
	m, err := oncemq.ParseMessage(encoded)
	if err != nil || m.To == "" || m.DuplicateID == "" {
		return errors.New("oncesql: an outbox message needs its address in To; " +
			"one from ParseMessage needs To and a DuplicateID in its encoded bytes")
	}
	if len(encoded) > maxMessage {
		return fmt.Errorf("oncesql: the message is %d bytes; the broker's limit is %d", len(encoded), maxMessage)
	}
	t, err := o.table(ctx, tx)
	if err != nil {
		return err
	}
	lender := lenderOf(tx)
	if lender == nil || lender.ids == nil || t.dialect != postgres { // an inbox checks that at its end
		if err := t.checkOpen(ctx, tx); err != nil {
			return err
		}
	}
	if err := o.checkSize(ctx, t, tx, len(encoded)); err != nil {
		return err
	}
	order := orderKey(m.To + "\x00" + cmp.Or(m.GroupID, m.DuplicateID))
	if err := t.replaceRivals(ctx, tx, row); err != nil {
		return err
	}
	if m.GroupID != "" {
		if err := o.locks.once(ctx, t, tx, o.SingleWriter); err != nil {
			return err
		}
		if err := t.lockGroup(ctx, tx, order); err != nil { // before the insert assigns seq
			return err
		}
	}
	if err = o.insert(ctx, t, tx, order, encoded); err == nil && lender != nil {
		lender.noteSend(order, encoded)
	}
	return err
}

const (
	// smallMessage is the size in bytes up to which a message is assumed to fit into a MariaDB packet.
	smallMessage = 4 << 10
	// packetOverhead is the space in a MariaDB packet that is left for the rest of the statement.
	packetOverhead = 1 << 10
)

// checkSize refuses a message that MariaDB would answer by closing the connection.
func (o *Outbox) checkSize(ctx context.Context, t *table, tx querier, size int) error {
	if t.dialect != mysql || size <= smallMessage {
		return nil
	}
	var packet int
	if err := queryRow(ctx, tx, "SELECT @@max_allowed_packet")(&packet); err != nil {
		return classifyOwn(ctx, t.wrap(err))
	}
	if size+packetOverhead > packet {
		return fmt.Errorf("oncesql: the message is %d bytes, but the server's max_allowed_packet is %d: "+
			"raise it to at least %d", size, packet, size+2*packetOverhead)
	}
	return nil
}

func (o *Outbox) insert(ctx context.Context, t *table, tx querier, order int64, encoded []byte) error {
	template := "INSERT INTO {table} (order_key, message) VALUES (?, ?) {to disk}" // before a relay can see the row
	if t.dialect == postgres && !o.PollOnly {
		template += ", pg_notify('{index}', '')"
	}
	if t.dialect != mysql || len(encoded) <= smallMessage {
		_, err := t.exec(ctx, tx, template, order, encoded)
		return err
	}
	// A driver that interpolates arguments would escape the message, which can double its size.
	statement, err := tx.Owner().(*sql.Tx).PrepareContext(ctx, t.sql(template))
	if err == nil {
		_, err = statement.ExecContext(ctx, order, encoded)
		err = cmp.Or(err, statement.Close())
	}
	return classifyOwn(ctx, t.wrap(err))
}

func orderKey(s string) int64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	return int64(h.Sum64() >> 1)
}
