package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// startLifetimes returns tokens with the lifetime of each new one replaced by its end.
func (ac *accessControl) startLifetimes(s command.Subject, tokens []command.APIToken) []command.APIToken {
	if !ac.cluster.has(command.TokenLifetimes) {
		return tokens
	}
	old, _ := ac.subjectInfo(s)
	tokens = slices.Clone(tokens)
	for i, t := range tokens {
		if t.Expires < 0 && !slices.Contains(old.Tokens, t) {
			tokens[i].Expires = ac.cluster.wall.after(-max(t.Expires, -command.MaxWall))
		}
	}
	return tokens
}

// TokenExpiry returns the wall-clock time in ms at which an API token expires, or 0 for never. A later SetTime may
// change it.
func (v *View) TokenExpiry(t command.APIToken) int64 { return v.cluster.wall.toWall(t.Expires) }

// TokenIsValid reports whether an API token has not expired at the wall-clock time now, in ms. The log's time counts if
// it is later, so that a clock that is set back revives no token.
func (v *View) TokenIsValid(t command.APIToken, now int64) bool {
	return t.Expires == 0 || v.TokenExpiry(t) > max(now, v.cluster.wall.now)
}
