package amqp

import (
	"encoding/binary"
	"errors"

	"github.com/oncemq/oncemq/internal/message"
)

// ErrShort means that the input does not yet hold a whole frame or protocol header. Read more and decode again.
var ErrShort = errors.New("oncemq: more bytes are needed for a whole frame")

// FrameSize returns the size of the frame at the start of src, or ErrShort if the size field is incomplete. It
// refuses an invalid or excessive size at once, so that the caller neither waits nor allocates for such a
// frame.
func FrameSize(src []byte, lim FrameLimits) (int, error) {
	if len(src) < 4 {
		return 0, ErrShort
	}
	size := binary.BigEndian.Uint32(src)
	switch {
	case size < frameHeader:
		return 0, framingError(0, "the frame is smaller than its header")
	case size > lim.maxFrameSize():
		return 0, framingError(0, "the frame exceeds the maximum frame size")
	}
	return int(size), nil
}

func framingError(offset int, what string) error {
	return &message.DecodeError{Condition: ErrCondFramingError, Offset: offset, What: what}
}

// DecodeFrame decodes the frame at the start of src, and returns it with its size. The error is ErrShort if the
// frame is incomplete, and otherwise a *message.DecodeError. Byte slices in the frame alias src; everything
// else is newly allocated.
func DecodeFrame(src []byte, lim FrameLimits) (Frame, int, error) {
	d := Decoder{Limits: lim}
	return d.Decode(src)
}

// Decoder decodes frames without allocating on the hot path. The next Decode overwrites a frame's *Transfer,
// *Disposition or *Flow, and the *TransactionalState in it. Byte slices alias the input, and everything else is
// newly allocated. The zero Decoder is ready to use, with the default limits. It is not safe for concurrent
// use.
type Decoder struct {
	// Limits applies to each frame. It may be changed between frames, for example after the Open.
	Limits FrameLimits

	r           reader
	transfer    Transfer
	disposition Disposition
	flow        Flow
	tx          TransactionalState
}

// Decode is like DecodeFrame, but reuses the Decoder's structs.
func (d *Decoder) Decode(src []byte) (Frame, int, error) {
	if mangling {
		d.mangle()
	}
	size, err := FrameSize(src, d.Limits)
	if err != nil {
		return Frame{}, 0, err
	}
	if len(src) < frameHeader {
		return Frame{}, 0, ErrShort
	}
	f := Frame{Type: src[5], Channel: binary.BigEndian.Uint16(src[6:])}
	body := int(src[4]) * 4
	switch {
	case body < frameHeader || body > size:
		return Frame{}, 0, framingError(4, "the data offset is outside the frame")
	case f.Type != FrameAMQP && f.Type != FrameSASL:
		return Frame{}, 0, framingError(5, "unknown frame type")
	case len(src) < size:
		return Frame{}, 0, ErrShort
	}
	d.r = reader{Reader: message.NewReader(src[:size:size], body, d.Limits.Values, knownSymbols)}
	if err := d.body(&f); err != nil {
		return Frame{}, 0, err
	}
	return f, size, nil
}

// body decodes the rest of the frame after its header.
func (d *Decoder) body(f *Frame) error {
	r := &d.r
	if len(r.Rest()) == 0 && f.Type == FrameAMQP {
		return nil
	}
	code := r.NeedDescriptor(codeOfSymbol, "the frame's body has no descriptor")
	if r.Failed() {
		return r.Err()
	}
	f.Body = d.performative(code)
	switch {
	case f.Body == nil:
		r.Fail("the frame's body is not a performative")
	case f.Body.frameType() != f.Type:
		r.Fail("the performative does not match the frame type")
	case len(r.Rest()) == 0:
	case code == codeTransfer:
		f.Payload = r.Rest()
	default:
		r.Fail("unexpected bytes after a performative that has no payload")
	}
	return r.Err()
}

// performative decodes the performative with the descriptor code. It returns nil if there is no such
// performative.
func (d *Decoder) performative(code uint64) Performative {
	r := &d.r
	switch code {
	case codeTransfer:
		r.tx = &d.tx
		d.transfer.decode(r)
		return &d.transfer
	case codeDisposition:
		r.tx = &d.tx
		d.disposition.decode(r)
		return &d.disposition
	case codeFlow:
		d.flow.decode(r)
		return &d.flow
	case codeOpen:
		x := new(Open)
		x.decode(r)
		return x
	case codeBegin:
		x := new(Begin)
		x.decode(r)
		return x
	case codeAttach:
		x := new(Attach)
		x.decode(r)
		return x
	case codeDetach:
		x := new(Detach)
		x.decode(r)
		return x
	case codeEnd:
		x := new(End)
		x.decode(r)
		return x
	case codeClose:
		x := new(Close)
		x.decode(r)
		return x
	}
	return saslPerformative(r, code)
}

func saslPerformative(r *reader, code uint64) Performative {
	switch code {
	case codeSASLMechanisms:
		x := new(SASLMechanisms)
		x.decode(r)
		return x
	case codeSASLInit:
		x := new(SASLInit)
		x.decode(r)
		return x
	case codeSASLChallenge:
		x := new(SASLChallenge)
		x.decode(r)
		return x
	case codeSASLResponse:
		x := new(SASLResponse)
		x.decode(r)
		return x
	case codeSASLOutcome:
		x := new(SASLOutcome)
		x.decode(r)
		return x
	}
	return nil
}

var mangled = []byte("mangled")

// mangle overwrites the reused structs, to expose a caller that has kept one.
func (d *Decoder) mangle() {
	const bad = 0xdbdbdbdb
	d.transfer = Transfer{Handle: bad, DeliveryID: message.Some(uint32(bad)), DeliveryTag: mangled}
	d.disposition = Disposition{First: bad}
	d.flow = Flow{IncomingWindow: bad, NextOutgoingID: bad, OutgoingWindow: bad, Handle: message.Some(uint32(bad))}
	d.tx = TransactionalState{TxnID: mangled}
}
