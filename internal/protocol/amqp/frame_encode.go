package amqp

import "encoding/binary"

// frameHeader is the size of a frame header without an extended header, which we never write (2.3).
const frameHeader = 8

// EmptyFrameSize is the size of a heartbeat frame.
const EmptyFrameSize = frameHeader

// AppendFrame appends a frame with the body p, or an empty frame if p is nil. Only a transfer may have a
// payload. The caller must check the frame against the peer's max-frame-size, or use AppendTransferPart.
func AppendFrame(dst []byte, channel uint16, p Performative, payload []byte) []byte {
	start := len(dst)
	if p == nil {
		return closeFrame(openFrame(dst, FrameAMQP, channel), start)
	}
	dst = p.AppendAMQP(openFrame(dst, p.frameType(), channel))
	return closeFrame(append(dst, payload...), start)
}

// AppendTransfer is AppendFrame for a transfer, without boxing it.
func AppendTransfer(dst []byte, channel uint16, x *Transfer, payload []byte) []byte {
	start := len(dst)
	dst = x.AppendAMQP(openFrame(dst, FrameAMQP, channel))
	return closeFrame(append(dst, payload...), start)
}

// AppendDisposition is AppendFrame for a disposition, without boxing it.
func AppendDisposition(dst []byte, channel uint16, x *Disposition) []byte {
	start := len(dst)
	return closeFrame(x.AppendAMQP(openFrame(dst, FrameAMQP, channel)), start)
}

// AppendFlow is AppendFrame for a flow, without boxing it.
func AppendFlow(dst []byte, channel uint16, x *Flow) []byte {
	start := len(dst)
	return closeFrame(x.AppendAMQP(openFrame(dst, FrameAMQP, channel)), start)
}

// AppendTransferPart appends a transfer frame of at most maxFrame bytes, with as much of payload as fits, and
// returns the rest. If there is a rest, the frame has More set regardless of x, and the caller must send the
// rest in further transfers on the same handle. maxFrame is raised to at least MinMaxFrameSize, so that there
// is always progress.
func AppendTransferPart(dst []byte, channel uint16, x *Transfer, payload []byte, maxFrame uint32) (out, rest []byte) {
	start := len(dst)
	limit := int(max(maxFrame, MinMaxFrameSize))
	dst = x.AppendAMQP(openFrame(dst, FrameAMQP, channel))
	if len(dst)-start+len(payload) <= limit || len(payload) == 0 {
		return closeFrame(append(dst, payload...), start), nil
	}
	part := *x
	part.More = true
	dst = part.AppendAMQP(openFrame(dst[:start], FrameAMQP, channel))
	n := min(max(limit-(len(dst)-start), 0), len(payload))
	return closeFrame(append(dst, payload[:n]...), start), payload[n:]
}

func openFrame(dst []byte, kind uint8, channel uint16) []byte {
	return append(dst, 0, 0, 0, 0, 2, kind, byte(channel>>8), byte(channel))
}

func closeFrame(dst []byte, start int) []byte {
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start))
	return dst
}
