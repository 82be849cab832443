package oncemq

import (
	"context"
	"errors"
	"strings"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// ErrTemporaryGone means that a temporary queue or topic no longer exists, as when the sender of a request has left.
// Such an address never comes back, so do not wait for it. The error is also an *Error.
var ErrTemporaryGone = errors.New("oncemq: the temporary address is gone")

// Is reports whether target is ErrTemporaryGone, and the refusal is of that kind.
func (e *Error) Is(target error) bool {
	_, name, _ := strings.Cut(e.Description, `"`) // the broker quotes the address
	return target == ErrTemporaryGone && e.missing() && isTemporary(name)
}

// missing reports whether the refusal is for an address that does not exist.
func (e *Error) missing() bool {
	return e.Condition == string(amqp.ErrCondNotFound) || e.Condition == string(amqp.ErrCondResourceDeleted)
}

func isTemporary(address string) bool {
	return strings.HasPrefix(address, "temp-queue:") || strings.HasPrefix(address, "temp-topic:")
}

// waitsInVain reports whether err is the refusal of a temporary address that is gone. A rollback for that reason is
// not, because the next attempt learns of it before its commit.
func waitsInVain(err error) bool {
	return errors.Is(err, ErrTemporaryGone) && !errors.Is(err, ErrRolledBack)
}

// maxCachedSenders is how many senders a session keeps for replies and Tx.SendTo, and a client for Client.Send.
const maxCachedSenders = 100

// boundedSender returns a sender to an address that may be used only once.
func (s *Session) boundedSender(ctx context.Context, address string) (*Sender, error) {
	s.d.do(func() {
		if _, known := s.bounded[address]; known || len(s.bounded) < maxCachedSenders {
			return
		}
		for other, out := range s.bounded {
			out.inner.Close() // no need to wait for the detach
			delete(s.bounded, other)
			return
		}
	})
	return s.cachedSender(ctx, &s.bounded, address)
}

// sendTo is send for a message whose To field is address.
func (tx *Tx) sendTo(ctx context.Context, to *Sender, address string, payload []byte) (err error) {
	// On the anonymous relay, only the commit would find that the address is refused, and would do so at every attempt.
	if to.s == tx.s && to.Address() == "" && (isTemporary(address) || (tx.job != nil && tx.job.repliesTo(address))) {
		if to, err = tx.s.boundedSender(ctx, address); err != nil {
			return err
		}
	}
	if err = tx.send(ctx, to, payload); tx.job != nil && waitsInVain(err) {
		return nil
	}
	return err
}
