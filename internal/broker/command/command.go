package command

import "fmt"

// Command is one operation on the replicated state. Only this package's types implement it.
type Command interface {
	// Header returns what the command declares about itself.
	Header() Header
	append(dst []byte) []byte
	decode(r *reader)
}

// Append appends the encoding of c to dst: its kind (1 byte), the length of its body (uvarint), and the body. A
// record's body is a sequence of these, all from one connection or from the node itself.
func Append(dst []byte, c Command) []byte {
	dst = append(dst, byte(c.Header().Kind))
	// Reserve 4 bytes for a padded uvarint, so that the body can be encoded in place before its length is
	// known. The 28 bits suffice for any command below 256 MiB.
	at := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = c.append(dst)
	n := len(dst) - at - 4
	if n >= 1<<28 {
		panic(fmt.Sprintf("command: kind %d of %d bytes; the limit is 256 MiB", c.Header().Kind, n))
	}
	dst[at] = byte(n) | 0x80
	dst[at+1] = byte(n>>7) | 0x80
	dst[at+2] = byte(n>>14) | 0x80
	dst[at+3] = byte(n >> 21)
	return dst
}

// Decoder iterates over the commands in one record's body. It reuses one value of each kind, so a result of
// Next is valid only until Next returns the same kind again. Byte slices in it share memory with the body. The
// zero Decoder is ready to use. It is not safe for concurrent use.
type Decoder struct {
	r      reader
	one    reader // reads the current command; a field, to avoid an allocation per command
	values [maxKinds]Command
}

// Reset makes the decoder read from body.
func (d *Decoder) Reset(body []byte) { d.r = newReader(body) }

// Next returns the next command. It returns nil at the end of the body, or after an error, which Err then
// returns.
func (d *Decoder) Next() Command {
	if d.r.Len() == 0 {
		return nil
	}
	kind := Kind(d.r.Byte())
	body := d.r.Bytes()
	if d.r.Err() != nil {
		return nil
	}
	c := d.value(kind)
	if c == nil {
		d.r.Fail(fmt.Errorf("%w: %w: unknown command kind %d; this binary knows feature levels %d to %d",
			ErrEncoding, ErrNewer, kind, Level1, Level))
		return nil
	}
	d.one = newReader(body)
	c.decode(&d.one)
	if err := d.one.End(); err != nil {
		d.r.Fail(fmt.Errorf("command kind %d: %w", kind, err))
		return nil
	}
	return c
}

// Err returns the error that stopped Next, or nil. It wraps ErrEncoding.
func (d *Decoder) Err() error { return d.r.Err() }

func (d *Decoder) value(kind Kind) Command {
	if kind >= maxKinds {
		return nil
	}
	if d.values[kind] == nil {
		d.values[kind] = New(kind)
	}
	return d.values[kind]
}
