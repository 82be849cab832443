package command

// DuplicatesClear makes an address forget its duplicate ids (C9). Only a node itself gives it, for the admin API. Answer: EffectQueue, with Number of them.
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
