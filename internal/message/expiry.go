package message

// WithoutTTL returns a header section without its ttl. It returns section itself if that has none or is malformed.
func WithoutTTL(section []byte) []byte {
	h, err := DecodeHeader(section)
	if err != nil || h.TTL == (Opt[uint32]{}) {
		return section
	}
	h.TTL = Opt[uint32]{}
	return AppendHeader(nil, &h)
}

// WithoutExpiryTime returns a properties section without its absolute-expiry-time. It returns section itself if that
// has none or is malformed.
func WithoutExpiryTime(section []byte) []byte {
	p, err := DecodeProperties(section, Limits{})
	if err != nil || p.AbsoluteExpiryTime == (Opt[Timestamp]{}) {
		return section
	}
	p.AbsoluteExpiryTime = Opt[Timestamp]{}
	return AppendProperties(nil, &p)
}
