package command

// Part carries one piece of a record body that is larger than MaxPartBytes [5.2]. The pieces with the same
// epoch and Command, joined in order, form a sequence of commands, which is applied when the last piece
// arrives. Unfinished pieces are discarded when their node's epoch ends. Part has no answer of its own.
type Part struct {
	// Command numbers the node's large bodies, in ascending order within an epoch.
	Command uint64
	// Offset is the sum of the lengths of the pieces before this one.
	Offset uint64
	Last   bool
	Data   []byte
}

// MaxPartBytes is the largest record body that is sent in one piece, and the most data in one Part.
const MaxPartBytes = 256 << 10

// KindPart is the kind of Part.
const KindPart Kind = 22

func init() { register[Part]() }

// Header implements Command.
func (c *Part) Header() Header {
	return Header{Kind: KindPart, Level: Level1, From: FromNode}
}

func (c *Part) append(dst []byte) []byte {
	dst = appendUint(dst, c.Command)
	dst = appendUint(dst, c.Offset)
	dst = appendBool(dst, c.Last)
	return appendBytes(dst, c.Data)
}

func (c *Part) decode(r *reader) {
	c.Command = r.Uint()
	c.Offset = r.Uint()
	c.Last = r.bool()
	c.Data = r.Bytes()
}
