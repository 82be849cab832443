package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/varint"
)

const (
	// maxTokens limits the number of unused join tokens.
	maxTokens = 100
	// maxUsedTokens limits the used join tokens that are remembered to prevent their reuse.
	maxUsedTokens = 1000
)

// joinToken lets one node join the cluster. A used token is kept until it expires. Otherwise a TokenPut command
// that is repeated after a lost reply could recreate the token and admit a second node. After the expiry that
// is impossible, because TokenPut refuses an expiry in the past.
type joinToken struct {
	persistence
	hash    [32]byte       // SHA-256 of the token's secret
	expires int64          // wall-clock time, in ms
	replace command.NodeID // the member that the new node replaces, or 0
	site    string         // as in command.TokenPut
	used    bool           // no node can join with it any more
}

// TokenInfo describes an unused join token.
type TokenInfo struct {
	Hash    [32]byte
	Expires int64 // wall-clock time, in ms
	Replace command.NodeID
}

// Tokens returns the join tokens that can still be used, sorted by hash.
func (v *View) Tokens() []TokenInfo {
	return v.members.usableTokens()
}

// usableTokens implements View.Tokens.
func (mb *membership) usableTokens() []TokenInfo {
	all := make([]TokenInfo, 0, len(mb.tokens))
	for _, hash := range sortedKeys(mb.tokens) {
		if t := mb.tokens[hash]; !t.used && t.expires > mb.cluster.wall.now {
			all = append(all, TokenInfo{Hash: t.hash, Expires: t.expires, Replace: t.replace})
		}
	}
	return all
}

func (mb *membership) checkTokenPut(c *command.TokenPut, p *plan) checkResult {
	t := mb.tokens[string(c.Hash[:])]
	switch {
	case c.Expires <= mb.cluster.wall.now:
		return p.refuse(refusal(command.CondNotAllowed,
			"the token would already have expired by the cluster's clock; give it a later expiry"))
	case t != nil && t.expires == c.Expires && t.replace == c.Replace && t.site == c.Site:
		return proceed // a repeat of the same command
	case t != nil || mb.joinedWith(c.Hash):
		return p.refuse(refusal(command.CondPrecondition, "this token already exists; create another one"))
	case c.Replace != 0 && mb.byID[c.Replace] == nil:
		return p.refuse(refusal(command.CondNotFound, "node %d, which is to be replaced, is not a member of this cluster",
			c.Replace))
	case mb.checkSite(c.Site, c.Replace) != nil:
		return p.refuse(mb.checkSite(c.Site, c.Replace))
	case len(mb.usableTokens()) >= maxTokens:
		return p.refuse(refusal(command.CondLimit,
			"there are %d unused join tokens, which is the limit; use one, or wait for one to expire", maxTokens))
	}
	return proceed
}

// joinedWith reports whether a member has joined with the token of that hash.
func (mb *membership) joinedWith(hash [32]byte) bool {
	for _, id := range sortedKeys(mb.byID) {
		if mb.byID[id].token == hash && hash != [32]byte{} {
			return true
		}
	}
	return false
}

// changeTokenPut stores a new join token. It also deletes the expired ones, which have no timer of their own.
func (mb *membership) changeTokenPut(c *command.TokenPut, _ *plan) {
	existed := mb.tokens[string(c.Hash[:])] != nil
	if !existed {
		for _, hash := range sortedKeys(mb.tokens) {
			if t := mb.tokens[hash]; t.expires <= mb.cluster.wall.now {
				mb.dropToken(t)
			}
		}
		t := &joinToken{hash: c.Hash, expires: c.Expires, replace: c.Replace, site: c.Site}
		mb.tokens[string(t.hash[:])] = t
		mb.markToken(t)
	}
	e := mb.entry.emitReply(nil, command.EffectMember)
	e.Request, e.Existed = c.Request, existed
}

// spendToken marks t as used. If there are too many used tokens, it forgets the one that expires first.
func (mb *membership) spendToken(t *joinToken) {
	t.used = true
	mb.markToken(t)
	var used []*joinToken
	for _, hash := range sortedKeys(mb.tokens) {
		if t := mb.tokens[hash]; t.used {
			used = append(used, t)
		}
	}
	if len(used) > maxUsedTokens {
		mb.dropToken(slices.MinFunc(used, func(a, b *joinToken) int { return cmp.Compare(a.expires, b.expires) }))
	}
}

func (mb *membership) dropToken(t *joinToken) {
	delete(mb.tokens, string(t.hash[:]))
	t.gone = true
	mb.markToken(t)
}

func (mb *membership) markToken(t *joinToken) { markDirty(&mb.dirty.tokens, t, &t.persistence) }

func (t *joinToken) encode(dst []byte) []byte {
	return putSite(putBools(putUint(putInt(dst, t.expires), uint64(t.replace)), t.used), t.site)
}

func (m *loader) token(k, v *varint.Reader) {
	t := &joinToken{
		persistence: persistence{stored: true}, expires: v.Int(), replace: command.NodeID(v.Uint()), used: v.Byte()&1 != 0,
		site: readSite(v),
	}
	k.Fill(t.hash[:])
	m.members.tokens[string(t.hash[:])] = t
}
