package node

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

const (
	// expiryNotice is how long before a certificate expires the log begins to say so.
	expiryNotice = adminapi.DefaultCertDays * 24 * time.Hour
	// expiryReminder is the time between two such lines.
	expiryReminder = 24 * time.Hour
)

// expiryAlarms returns a sentence for each of the node's certificates that has expired.
func expiryAlarms(certificates []adminapi.Certificate, now time.Time) (list []string) {
	for _, c := range certificates {
		if now.After(c.Expires) {
			list = append(list, fmt.Sprintf("this node's certificate for %s expired at %s, so they cannot connect with TLS: "+
				"replace it, or correct the clock", c.For, c.Expires.Format(time.RFC3339)))
		}
	}
	return list
}

// expiryLog reports that the certificate for clients is about to expire, or has. peerTLS.renew does so for the other.
type expiryLog struct {
	due time.Time // when the next line is
}

func (l *expiryLog) report(logger *slog.Logger, expires, now time.Time) {
	left := expires.Sub(now)
	switch {
	case left > expiryNotice:
		l.due = time.Time{}
	case now.Before(l.due):
	case left > 0:
		logger.Warn("the certificate for clients expires soon", "event", "tls.expiring", "expires", expires)
		l.due = now.Add(min(left, expiryReminder))
	default:
		logger.Error("the certificate for clients has expired", "event", "tls.expiring", "expires", expires)
		l.due = now.Add(expiryReminder)
	}
}
