package oncesql

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// Database is a kind of database. Only the DDL methods need to be told; all others ask the server.
type Database string

// The supported databases.
const (
	PostgreSQL Database = "postgresql"
	MariaDB    Database = "mariadb"
	MySQL      Database = "mysql"
	SQLite     Database = "sqlite"
)

var dialectOf = map[Database]dialect{PostgreSQL: postgres, MariaDB: mysql, MySQL: mysql, SQLite: sqlite}

var (
	mysqlVersion = regexp.MustCompile(`^([89]|\d\d+)\.\d+\.\d+`)
	// These report a version of MySQL, but lock in other ways.
	mysqlLookalike = regexp.MustCompile(`(?i)TiDB|Vitess|OceanBase`)
)

// databaseOf asks the database what it is, because the driver's type reveals nothing if the driver is wrapped.
// The first query is one that PostgreSQL understands, since any error would abort its transaction.
func databaseOf(ctx context.Context, q querier) (Database, error) {
	var version string
	err := queryRow(ctx, q, "SELECT version()")(&version)
	switch {
	case err != nil && queryRow(ctx, q, "SELECT sqlite_version()")(&version) == nil:
		return SQLite, nil
	case err != nil:
		if code, _ := codeOf(err); code.noTransaction() {
			return "", ErrTxEnded
		}
		return "", classifyOwn(ctx, fmt.Errorf("oncesql: asking the database for its version: %w", err))
	case strings.Contains(version, "PostgreSQL"):
		return PostgreSQL, nil
	case strings.Contains(version, "MariaDB"):
		return MariaDB, nil
	case mysqlVersion.MatchString(version) && !mysqlLookalike.MatchString(version):
		return MySQL, nil
	}
	return "", mistake(fmt.Errorf(
		"oncesql: the database is %.80q: want PostgreSQL, MariaDB, MySQL 8 or later, or SQLite", version))
}
