package database

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// matrix_service.py explains the names.
func init() {
	for database, names := range map[string]string{
		"postgres": `url-psycopg url-pg8000 engine-psycopg sessionmaker-psycopg2 django-psycopg djangopool-psycopg
			async-url-psycopg async-url-asyncpg async-sessionmaker-asyncpg`,
		"mariadb": "url-pymysql engine-mysqldb django-mysqldb async-url-aiomysql async-engine-asyncmy",
		"mysql9":  "sessionmaker-pymysql async-url-asyncmy",
		"sqlite":  "url-pysqlite django-pysqlite async-engine-aiosqlite",
	} {
		for name := range strings.FieldsSeq(names) {
			w := matrixWay{
				language: "python", name: name, database: database,
				isURL: strings.Contains(name, "url-"), isFast: name == "url-psycopg", hasBatches: true,
			}
			if strings.HasPrefix(name, "djangopool") {
				w.lacks = map[string]string{"limit-pool-wait": "Django waits for its pool's own timeout."}
			} else if strings.HasPrefix(name, "django") {
				const reason = "Without a pool, each thread has its own connection."
				w.lacks = map[string]string{"limit-pool-wait": reason, "limit-frees-pool": lackIf(database != "sqlite", reason)}
			}
			w.command = func(t *testing.T, argument string) *exec.Cmd {
				cluster.NeedSetup(t, pythonLibraries)
				if !w.isFast {
					cluster.NeedSetup(t, pythonDrivers)
				}
				return cluster.Python(t, "matrix_service.py", argument)
			}
			matrixWays = append(matrixWays, w)
		}
	}
}
