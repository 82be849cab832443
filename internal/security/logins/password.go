package logins

import (
	"context"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Only the node that has checked a login knows which of a local user's passwords it has proved. So each node ends its
// own connections and console sessions when that password ends.

const localSource = "local"

// HoldPassword watches a local user's connection or session until ctx ends. If its password stops being valid,
// RecheckPasswords calls end once. end must not block. A nil Service watches nothing.
func (s *Service) HoldPassword(ctx context.Context, user string, proved auth.PasswordID, end func(reason string)) {
	if s != nil {
		s.keep(ctx, &hold{Identity: Identity{Name: user, Source: localSource}, proved: proved, end: end})
	}
}

// RecheckPasswords ends the holds whose password no longer logs in. keysOf returns the keys of those users, and leaves
// out the deleted ones. It must read the replica that has checked the logins, which is therefore never older than they
// are. If it fails, nothing is ended.
func (s *Service) RecheckPasswords(keysOf func(users []string) (map[string]command.ScramKeys, error)) {
	holds := map[string][]*hold{}
	s.each(localSource, func(h *hold) { holds[h.Name] = append(holds[h.Name], h) })
	if len(holds) == 0 {
		return
	}
	all, err := keysOf(slices.Collect(maps.Keys(holds)))
	if err != nil {
		return
	}
	for user, own := range holds {
		keys := all[user]
		for _, h := range own {
			if !h.proved.LogsIn(&keys) {
				s.revoke(h, "the password of this login has ended: connect again with the new one")
			}
		}
	}
}
