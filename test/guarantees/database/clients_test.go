package database

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
)

// The payments example also works with other brokers' own clients, in CLIENT_ACKNOWLEDGE mode (S9).
func TestPaymentsAreBookedOnceWithStockClients(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, client := range []string{clients.NewestOpenMQ} {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			clients.Run(t, client, "--classpath") // compiles, so that no kill interrupts that
			server, db := ownPostgres(t)
			payments(t, server, db, jdbcURL(db), clients.Command(t, client, "Payments").Args...)
		})
	}
}
