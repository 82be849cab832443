package oncepgx

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// NewService is [oncesql.NewService] for pgx. database is a connection string as for [Open], or a pool that the service
// neither changes nor closes.
//
// From a connection string it opens a pool with [OnNotice], which also works behind a pooler such as PgBouncer. Unless
// the string says otherwise, that has up to 20 connections or as many as the handlers need, gives each 10 s to connect,
// and closes it after about 10 s without use.
func NewService[D string | *pgxpool.Pool](
	name, urls string, database D, opts *oncesql.ServiceOptions,
) (*oncesql.Service[pgx.Tx], error) {
	p := new(servicePool)
	switch database := any(database).(type) {
	case *pgxpool.Pool:
		p.current.Store(database)
	case string:
		if err := p.open(database); err != nil {
			return nil, err
		}
	}
	if p.current.Load() == nil {
		return nil, errors.New("oncesql: the service's database is nil")
	}
	config := p.current.Load().Config()
	p.pipelines = config.ConnConfig.Tracer == nil // which may not see the statements of a batch
	// Another handler may not pass a warning on, and BeforeConnect may replace the handler.
	p.showsWarnings = p.isOwn || config.BeforeConnect == nil &&
		reflect.ValueOf(config.ConnConfig.OnNotice).Pointer() == reflect.ValueOf(OnNotice).Pointer()
	p.db = sql.OpenDB(p)
	p.db.SetMaxIdleConns(0)
	s := new(oncesql.Service[pgx.Tx])
	if err := backend.InitService(s, name, urls, p, opts); err != nil {
		p.Close()
		return nil, err
	}
	return s, nil
}

// servicePool implements backend.Database, and the driver.Connector of its db.
type servicePool struct {
	current                  atomic.Pointer[pgxpool.Pool] // a pool cannot grow, so a larger one replaces it
	isOwn, mayGrow           bool
	pipelines, showsWarnings bool
	db                       *sql.DB
}

// The defaults of a pool that a service opens.
const (
	defaultSize           = 20
	defaultConnectTimeout = 10 * time.Second
	idleCheckPeriod       = 10 * time.Second
)

func (p *servicePool) open(url string) error {
	if strings.TrimSpace(url) == "" { // pgx would connect to a local default, which is more likely an unset variable
		return errors.New("oncesql: the service's database URL is empty")
	}
	config, err := parseURL(url, pgxpool.ParseConfig)
	if err != nil {
		return err
	}
	if p.mayGrow = !strings.Contains(url, "pool_max_conns"); p.mayGrow {
		config.MaxConns = defaultSize
	}
	if !strings.Contains(url, "pool_max_conn_idle_time") {
		// A check also reorders the pool, so frequent ones would make the relay's polls keep several connections in use.
		config.MaxConnIdleTime = idleCheckPeriod / 2
		config.HealthCheckPeriod = min(config.HealthCheckPeriod, idleCheckPeriod)
	}
	config.ConnConfig.ConnectTimeout = cmp.Or(config.ConnConfig.ConnectTimeout, defaultConnectTimeout)
	config.ConnConfig.OnNotice = OnNotice
	config.BeforeConnect = allowForPooler(url)
	p.isOwn = true
	return p.replace(config)
}

func (p *servicePool) replace(config *pgxpool.Config) error {
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		return fmt.Errorf("oncesql: the service's database: %w", err)
	}
	if old := p.current.Swap(pool); old != nil {
		time.AfterFunc(defaultConnectTimeout, old.Close) // a transaction may be just about to take a connection of it
	}
	return nil
}

func (p *servicePool) Grow(n int) error {
	if !p.mayGrow || n <= p.Size() {
		return nil
	}
	config := p.current.Load().Config()
	config.MaxConns = int32(min(n, math.MaxInt32))
	return p.replace(config)
}

func (p *servicePool) Connect(ctx context.Context) (driver.Conn, error) {
	return stdlib.GetPoolConnector(p.current.Load()).Connect(ctx)
}

func (*servicePool) Driver() driver.Driver { return stdlib.GetDefaultDriver() }
func (p *servicePool) DB() *sql.DB         { return p.db }
func (p *servicePool) ShowsWarnings() bool { return p.showsWarnings }
func (p *servicePool) Size() int           { return int(p.current.Load().Stat().MaxConns()) }

func (*servicePool) QuerierOf(native any) backend.Querier { return querierOf(native.(pgx.Tx)) }

func (p *servicePool) Pool() backend.Pool {
	pool := p.current.Load()
	return lender{querier: querier{pool}, pool: pool, pipelines: p.pipelines}
}

func (p *servicePool) Close() {
	_ = p.db.Close() // it has no connections of its own
	if p.isOwn {
		p.current.Load().Close()
	}
}
