package oncepgx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/internal/otherdb"
)

// NewService is [oncesql.NewService] for pgx. database is a connection string, or a pool that the service neither
// changes nor closes.
//
// From a connection string it opens a pool with [OnNotice]. Unless the string says otherwise, that has up to 20
// connections, and gives each 10 s to connect.
func NewService[D string | *pgxpool.Pool](
	name, urls string, database D, opts *oncesql.ServiceOptions,
) (*oncesql.Service[pgx.Tx], error) {
	p := new(servicePool)
	switch database := any(database).(type) {
	case *pgxpool.Pool:
		p.pool = database
	case string:
		if err := p.open(database); err != nil {
			return nil, err
		}
	}
	if p.pool == nil {
		return nil, errors.New("oncesql: the service's database is nil")
	}
	p.db = stdlib.OpenDBFromPool(p.pool)
	p.work = lend(p.pool)
	s := new(oncesql.Service[pgx.Tx])
	if err := otherdb.InitService(s, name, urls, p, opts); err != nil {
		p.Close()
		return nil, err
	}
	return s, nil
}

// servicePool implements otherdb.Pool.
type servicePool struct {
	pool     *pgxpool.Pool
	isOwn    bool
	db, work *sql.DB
}

// The defaults of a pool that a service opens.
const (
	defaultSize           = 20
	defaultConnectTimeout = 10 * time.Second
)

func (p *servicePool) open(url string) error {
	if url == "" { // pgx would connect to a local default, which is more likely an unset variable
		return errors.New("oncesql: the service's database URL is empty")
	}
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return fmt.Errorf("oncesql: the service's database: %w", err)
	}
	if !strings.Contains(url, "pool_max_conns") {
		config.MaxConns = defaultSize
	}
	config.ConnConfig.ConnectTimeout = cmp.Or(config.ConnConfig.ConnectTimeout, defaultConnectTimeout)
	config.ConnConfig.OnNotice = OnNotice
	p.pool, err = pgxpool.NewWithConfig(context.Background(), config)
	p.isOwn = true
	return err
}

func (p *servicePool) DB() *sql.DB   { return p.db }
func (p *servicePool) Work() *sql.DB { return p.work }
func (p *servicePool) Size() int     { return int(p.pool.Stat().MaxConns()) }

func (*servicePool) Call(ctx context.Context, view *sql.Tx, fn func(tx any) error) error {
	return inSession(ctx, view, func(tx pgx.Tx) error {
		// No other goroutine may roll back while fn can use the connection, but any may close the socket.
		socket := tx.Conn().PgConn().Conn()
		defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
		return fn(tx)
	})
}

func (*servicePool) AsSQL(ctx context.Context, tx any, fn func(context.Context, *sql.Tx) error) error {
	return asSQL(ctx, tx.(pgx.Tx), fn)
}

func (p *servicePool) Close() {
	_ = p.db.Close() // these two have no connections of their own
	_ = p.work.Close()
	if p.isOwn {
		p.pool.Close()
	}
}
