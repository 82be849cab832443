package oncesql

import (
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"errors"
	"reflect"
	"strings"
	"time"
)

// listen wakes the relay at each NOTIFY. It returns when ctx ends, or if the database, driver or pooler does
// not support notifications.
func (r *relay) listen(ctx context.Context, wake chan<- struct{}) {
	if r.PollOnly || r.DB.Stats().MaxOpenConnections == 1 {
		return
	}
	for r.listenOnce(ctx, wake) != nil {
		if pause(ctx, min(r.poll(), time.Second), nil) != nil {
			return
		}
	}
}

// listenOnce listens on one connection until that fails. It returns nil if notifications are not supported.
func (r *relay) listenOnce(ctx context.Context, wake chan<- struct{}) error {
	t, err := r.table(ctx, std{r.DB})
	if err != nil || t.dialect != postgres {
		return err
	}
	conn, err := r.DB.Conn(ctx)
	if err != nil {
		return err
	}
	defer discard(conn)
	if ok, err := r.hearsNotifications(ctx, conn); !ok {
		return err
	}
	if _, err := t.exec(ctx, std{conn}, "LISTEN {index}"); err != nil {
		return err
	}
	return conn.Raw(func(driverConn any) (err error) {
		for wait := notifications(driverConn); wait != nil && err == nil; err = wait(ctx) {
			select { // the first pass covers rows that were added before the LISTEN
			case wake <- struct{}{}:
			default:
			}
		}
		return err
	})
}

// echoTimeout is how long a notification may take before the relay concludes that none will arrive.
const echoTimeout = 10 * time.Second

// hearsNotifications tests conn on a channel that nobody else uses. Behind a pooler in transaction mode, LISTEN
// succeeds, but stays with a server connection that then serves other clients, and disturbs them with notifications.
func (r *relay) hearsNotifications(ctx context.Context, conn *sql.Conn) (supported bool, err error) {
	err = conn.Raw(func(driverConn any) error {
		supported = notifications(driverConn) != nil
		return nil
	})
	if !supported {
		return false, err
	}
	channel := "oncesql_" + strings.ToLower(rand.Text())
	if _, err := conn.ExecContext(ctx, "LISTEN "+channel); err != nil {
		return false, err
	}
	if sent, err := r.notify(ctx, channel); !sent {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, echoTimeout)
	defer cancel()
	err = conn.Raw(func(driverConn any) error { return notifications(driverConn)(ctx) })
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return false, nil
	}
	return err == nil, err
}

// notify needs a second connection. Behind a sql.DB may be a pool that has only one, which Stats does not show.
func (r *relay) notify(ctx context.Context, channel string) (sent bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, echoTimeout)
	defer cancel()
	if _, err = r.DB.ExecContext(ctx, "NOTIFY "+channel); err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		r.warn("the outbox relay stops listening, and polls", errOnlyConnection)
		return false, nil
	}
	return err == nil, err
}

var errOnlyConnection = errors.New("LISTEN has taken the pool's only free connection: " +
	"allow the pool more connections, or set PollOnly")

// closePgx closes a connection of pgx, without waiting for the server. It does nothing for another driver.
func closePgx(driverConn any) {
	if conn := pgxConn(untraced(driverConn)); conn.IsValid() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		conn.MethodByName("Close").Call([]reflect.Value{reflect.ValueOf(ctx)})
	}
}

// untraced returns the driver's connection inside that of otelsql, or else its argument.
func untraced(driverConn any) any {
	if traced, ok := driverConn.(interface{ Raw() driver.Conn }); ok {
		return traced.Raw()
	}
	return driverConn
}

// pgxConn returns the *pgx.Conn of a driver's connection, or the zero Value for another driver. It uses reflection, so
// that programs with another driver need not link pgx.
func pgxConn(driverConn any) reflect.Value {
	if driverConn == nil { // database/sql has closed it
		return reflect.Value{}
	}
	conn := reflect.ValueOf(driverConn).MethodByName("Conn")
	if !conn.IsValid() || conn.Type().String() != "func() *pgx.Conn" {
		return reflect.Value{}
	}
	return conn.Call(nil)[0]
}

// notifications returns pgx's WaitForNotification, or nil for another driver. database/sql has no equivalent.
func notifications(driverConn any) func(context.Context) error {
	conn := pgxConn(driverConn)
	if !conn.IsValid() {
		return nil
	}
	wait := conn.MethodByName("WaitForNotification")
	return func(ctx context.Context) error {
		err, _ := wait.Call([]reflect.Value{reflect.ValueOf(ctx)})[1].Interface().(error)
		return err
	}
}
