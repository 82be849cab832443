package peer

import (
	"encoding/binary"
	"fmt"
)

// The functions in this file let a caller, such as the simulator, transport frames itself. They encode and
// decode the same frames as the streams do, one complete frame per call.

// AppendRaft appends the frame of a Raft message to dst.
func AppendRaft(dst []byte, p Payload) []byte {
	it := item{kind: frameRaft, payload: p}
	return it.appendTo(dst)
}

// AppendRecords appends the frame of a node's records to dst.
func AppendRecords(dst []byte, r Records) []byte {
	it := item{kind: frameRecords, records: r}
	return it.appendTo(dst)
}

// AppendNote appends the frame of a note to dst.
func AppendNote(dst []byte, n Note) []byte {
	it := item{kind: frameNote, note: n}
	return it.appendTo(dst)
}

// Deliver verifies one complete frame and passes its content to h, which must not keep it. It returns ErrFrame
// if the bytes are not a valid frame. A real stream would then be closed.
func Deliver(h Handler, from uint64, frame []byte) error {
	if len(frame) < frameHeaderBytes {
		return fmt.Errorf("%w: %d bytes", ErrFrame, len(frame))
	}
	le := binary.LittleEndian
	header, body := frame[:frameHeaderBytes], frame[frameHeaderBytes:]
	if n := le.Uint32(header); int64(n) != int64(len(body)) || len(body) > maxBody {
		return fmt.Errorf("%w: a length of %d for %d bytes", ErrFrame, n, len(body))
	}
	if sum := checksum(header, body); sum != le.Uint32(header[4:]) {
		return fmt.Errorf("%w: checksum %08x, computed %08x over %d bytes", ErrFrame, le.Uint32(header[4:]), sum, len(body))
	}
	return dispatch(h, from, header[8], body)
}
