package oncepgx

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
)

// allowForPooler returns a hook for each new connection to url. Behind a pooler it turns off named statements, because
// each transaction may get another session there. The mode that it chooses still knows the types of parameters.
func allowForPooler(url string) func(context.Context, *pgx.ConnConfig) error {
	var isPooled atomic.Pointer[bool] // nil until a server has answered
	return func(ctx context.Context, config *pgx.ConnConfig) error {
		if strings.Contains(url, "default_query_exec_mode") {
			return nil
		}
		if isPooled.Load() == nil {
			found, err := hasPooler(ctx, config)
			if err != nil {
				return err
			}
			isPooled.Store(&found)
		}
		if *isPooled.Load() {
			config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
		}
		return nil
	}
}

// hasPooler recognises a pooler by the process ID of its own that it gives to each client.
func hasPooler(ctx context.Context, config *pgx.ConnConfig) (bool, error) {
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close(ctx) }() // it is closed in any case
	// pgx's own simple protocol works only with the encoding UTF8.
	query := fmt.Sprint("SELECT 1 WHERE pg_backend_pid() <> ", conn.PgConn().PID())
	results, err := conn.PgConn().Exec(ctx, query).ReadAll()
	return err == nil && len(results[0].Rows) > 0, err
}
