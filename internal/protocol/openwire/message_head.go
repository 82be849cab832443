package openwire

import "fmt"

// DecodeHead returns the Header, Producer, Destination and Transaction of a message from the first bytes of its frame.
// That is enough to refuse a message that is too large to keep. The error wraps ErrMalformed.
func (c *Codec) DecodeHead(f Frame) (*Message, error) {
	m := new(Message)
	c.coder.begin(true, f.Fields, c.Version)
	c.coder.int(&m.CommandID)
	c.coder.bool(&m.ResponseRequired)
	m.Producer.code(&c.coder)
	m.Destination.code(&c.coder)
	m.Transaction.code(&c.coder)
	c.coder.Rest = nil
	if c.coder.Failed() {
		return nil, fmt.Errorf("%w: %v: %s", ErrMalformed, f.Type, c.coder.Failure)
	}
	return m, nil
}
