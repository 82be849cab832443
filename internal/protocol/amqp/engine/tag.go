package engine

// tagKey is a delivery-tag in a form that can be a map key without allocating.
type tagKey struct {
	n uint8
	b [maxTag]byte
}

// before orders tags by their length, and then by their bytes.
func (t *tagKey) before(other *tagKey) bool {
	if t.n != other.n {
		return t.n < other.n
	}
	return string(t.b[:t.n]) < string(other.b[:t.n])
}

// tagSet has the tags of all unsettled deliveries of a receiver, or none. It is empty only while those tags ascend in
// the order of their deliveries, as they do for a sender that counts. Such a sender thus costs no hashing.
type tagSet map[tagKey]struct{}

// tagInUse reports whether an unsettled delivery of the receiver has a tag. It fills l.tags if the tag does not ascend.
func (l *Link) tagInUse(tag *tagKey) bool {
	if len(l.tags) == 0 {
		if l.last == nil || l.last.tag.before(tag) {
			return false
		}
		if l.tags == nil {
			l.tags = tagSet{}
		}
		for d := l.first; d != nil; d = d.next {
			l.tags[d.tag] = struct{}{}
		}
	}
	_, taken := l.tags[*tag]
	return taken
}
