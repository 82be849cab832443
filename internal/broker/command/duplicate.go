package command

// DuplicatesClear makes an address forget its duplicate IDs (C9). Only the admin API proposes it. EffectQueue
// answers it, with the number of IDs in Number.
type DuplicatesClear struct {
	Request uint64
	Address string
}

// Kind implements Command.
func (*DuplicatesClear) Kind() Kind { return KindDuplicatesClear }

func (c *DuplicatesClear) append(dst []byte) []byte {
	return appendString(appendUint(dst, c.Request), c.Address)
}
func (c *DuplicatesClear) decode(r *reader) { c.Request, c.Address = r.Uint(), r.Text() }
