package command

import "math"

// Bounds of an Access, as counts.
const (
	MaxGrants = 64
	MaxRoles  = 16
	MaxTokens = 16
)

// Subject is whom an Access is for: a user, or a role that users can have.
type Subject struct {
	Role bool
	Name string
}

// String is such as `role shop`.
func (s Subject) String() string {
	if s.Role {
		return "role " + s.Name
	}
	return "user " + s.Name
}

// APIToken is what is kept of a user's token for the admin API: enough to check it.
type APIToken struct {
	Name    string
	Hash    [32]byte // SHA-256 of its text
	Expires int64    // civil time in ms; 0: never
}

// Access is what was granted to a Subject; a role has grants alone. Slices are never changed once it is proposed.
type Access struct {
	Roles  []string
	Grants []Grant
	Limits Limits
	Tokens []APIToken
}

// AppendAccess adds a's encoding to dst.
func AppendAccess(dst []byte, a *Access) []byte {
	dst = appendUint(dst, uint64(len(a.Roles)))
	for _, role := range a.Roles {
		dst = appendString(dst, role)
	}
	dst = appendUint(dst, uint64(len(a.Grants)))
	for _, g := range a.Grants {
		dst = append(appendString(dst, g.Pattern), byte(g.Rights))
	}
	for _, n := range []uint32{a.Limits.Connections, a.Limits.Links, a.Limits.MessageBytes, uint32(len(a.Tokens))} {
		dst = appendUint(dst, uint64(n))
	}
	for _, t := range a.Tokens {
		dst = appendInt(append(appendString(dst, t.Name), t.Hash[:]...), t.Expires)
	}
	if q := a.Limits.Quotas; q != (Quotas{}) {
		dst = appendUint(appendUint(appendUint(dst, uint64(q.Queues)), q.StoredBytes), uint64(q.SendRate))
	}
	return dst
}

// DecodeAccess is the inverse of AppendAccess. Errors wrap ErrEncoding.
func DecodeAccess(src []byte) (Access, error) {
	r := newReader(src)
	a := r.access()
	return a, r.Err()
}

func (r *reader) access() (a Access) {
	for n := r.Uint(); n > 0 && r.Err() == nil; n-- {
		a.Roles = append(a.Roles, r.Text())
	}
	for n := r.Uint(); n > 0 && r.Err() == nil; n-- {
		a.Grants = append(a.Grants, Grant{r.Text(), Right(r.Byte())})
	}
	a.Limits = Limits{Connections: r.uint32(), Links: r.uint32(), MessageBytes: r.uint32()}
	for n := r.Uint(); n > 0 && r.Err() == nil; n-- {
		t := APIToken{Name: r.Text()}
		r.Fill(t.Hash[:])
		t.Expires = r.Int()
		a.Tokens = append(a.Tokens, t)
	}
	if r.more() {
		a.Limits.Quotas = Quotas{r.uint32(), r.Uint(), r.uint32()}
		r.needed(a.Limits.Quotas != Quotas{})
	}
	return a
}

// AnyRevision in an AccessPut says that it doesn't matter what it replaces.
const AnyRevision = math.MaxUint64

// AccessPut says anew all that a subject may do, or deletes that. Connections that lose a right by it end in the same step; the others of its users get
// an EffectPermit. Since feature level 2. Answer: EffectUser, with Existed, and the new revision in Number.
type AccessPut struct {
	Request uint64
	Subject Subject
	// Revision is that of what it replaces, 0 for nothing: with another one it is refused, so that two operators don't undo each other.
	Revision uint64
	Delete   bool
	Access   Access
}

// Kind implements Command.
func (*AccessPut) Kind() Kind { return KindAccessPut }

func (c *AccessPut) append(dst []byte) []byte {
	dst = appendString(appendBool(appendUint(dst, c.Request), c.Subject.Role), c.Subject.Name)
	return AppendAccess(appendBool(appendUint(dst, c.Revision), c.Delete), &c.Access)
}

func (c *AccessPut) decode(r *reader) {
	*c = AccessPut{r.Uint(), Subject{r.bool(), r.Text()}, r.Uint(), r.bool(), r.access()}
}
