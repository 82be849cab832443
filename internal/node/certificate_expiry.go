package node

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
)

const (
	// expiryNotice is how long before a certificate expires the log begins to say so.
	expiryNotice = admin.DefaultCertDays * 24 * time.Hour
	// expiryReminder is the time between two such lines.
	expiryReminder = 24 * time.Hour
)

// expiryAlarms returns a sentence for each of the node's certificates that has expired.
func expiryAlarms(certificates []admin.Certificate, now time.Time) (list []string) {
	for _, c := range certificates {
		if now.After(c.Expires) {
			list = append(list, fmt.Sprintf("this node's certificate for %s expired at %s, so they cannot connect with TLS: "+
				"replace it, or correct the clock", c.For, c.Expires.Format(time.RFC3339)))
		}
	}
	return list
}

// expiryLog reports the certificates that are about to expire, or have. It maps admin.Certificate.For to the time at
// which the next line is due.
type expiryLog map[string]time.Time

func (l expiryLog) report(logger *slog.Logger, certificates []admin.Certificate, now time.Time) {
	for _, c := range certificates {
		left := c.Expires.Sub(now)
		switch {
		case left > expiryNotice:
			delete(l, c.For)
		case now.Before(l[c.For]):
		case left > 0:
			logger.Warn("a certificate expires soon", "event", "tls.expiring", "for", c.For, "expires", c.Expires)
			l[c.For] = now.Add(min(left, expiryReminder))
		default:
			logger.Error("a certificate has expired", "event", "tls.expiring", "for", c.For, "expires", c.Expires)
			l[c.For] = now.Add(expiryReminder)
		}
	}
}
