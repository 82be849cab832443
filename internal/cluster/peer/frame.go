package peer

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/oncemq/oncemq/internal/varint"
)

// The kinds of frames. These values are on the wire, so never renumber them.
const (
	frameHello   = 1
	frameWelcome = 2
	frameRefusal = 3
	frameRaft    = 4
	frameRecords = 5
	frameNote    = 6
	frameFetch   = 7
	frameChunk   = 8
	frameQuery   = 9

	// These are used only by the join protocol.
	frameJoin      = 32
	frameAdmitted  = 33
	frameLater     = 34
	frameAskStatus = 35
	frameStatus    = 36
)

const (
	frameHeaderBytes = 12

	// maxHelloBytes is the maximum size of a frame body before the peer has been admitted.
	maxHelloBytes = 1 << 10
	// maxBody is the maximum size of a frame body. It holds a Raft message with one oversized entry, with a
	// wide margin.
	maxBody = 4 << 20
	// readStep is how much is read before more memory is allocated, so that a declared length alone costs
	// nothing.
	readStep = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// beginFrame appends an incomplete frame header to dst. Call endFrame after appending the body.
func beginFrame(dst []byte, kind byte) []byte {
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0, kind, 0, 0, 0)
}

// endFrame fills in the length and checksum of the frame that begins at start.
func endFrame(dst []byte, start int) {
	frame := dst[start:]
	le := binary.LittleEndian
	le.PutUint32(frame, uint32(len(frame)-frameHeaderBytes))
	le.PutUint32(frame[4:], checksum(frame[:frameHeaderBytes], frame[frameHeaderBytes:]))
}

// checksum covers the length, the kind and the body.
func checksum(header, body []byte) uint32 {
	sum := crc32.Update(0, castagnoli, header[:4])
	sum = crc32.Update(sum, castagnoli, header[8:frameHeaderBytes])
	return crc32.Update(sum, castagnoli, body)
}

// readFrame reads one frame whose body has at most limit bytes. It reuses buf if that is large enough, and
// returns the buffer for the next call as grown. The body is valid until that buffer is reused.
func readFrame(r *bufio.Reader, buf []byte, limit int) (kind byte, body, grown []byte, err error) {
	var header [frameHeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, buf, err
	}
	le := binary.LittleEndian
	n := int(le.Uint32(header[:]))
	if n > limit {
		return 0, nil, buf, fmt.Errorf("%w: %d bytes, the limit is %d", ErrFrame, n, limit)
	}
	body = buf[:0]
	for len(body) < n {
		step := min(n-len(body), readStep)
		body = slices.Grow(body, step)
		m, err := io.ReadFull(r, body[len(body):len(body)+step])
		body = body[:len(body)+m]
		if err != nil {
			return 0, nil, body, err
		}
	}
	if sum := checksum(header[:], body); sum != le.Uint32(header[4:]) {
		return 0, nil, body, fmt.Errorf("%w: checksum %08x, computed %08x over %d bytes", ErrFrame, le.Uint32(header[4:]), sum, n)
	}
	return header[8], body, body, nil
}

func appendRecords(dst []byte, r Records) []byte {
	dst = binary.AppendUvarint(dst, r.Term)
	dst = binary.AppendUvarint(dst, r.Stream)
	return append(dst, r.Data...)
}

// decodeRecords decodes a records frame. Data aliases body.
func decodeRecords(body []byte) (Records, error) {
	d := varint.NewReader(body, ErrFrame)
	r := Records{Term: d.Uint(), Stream: d.Uint(), Data: d.Rest()}
	return r, d.Err()
}

func appendNote(dst []byte, n Note) []byte {
	dst = append(dst, byte(n.Kind))
	dst = binary.AppendUvarint(dst, n.Node)
	dst = binary.AppendUvarint(dst, n.Index)
	dst = binary.AppendUvarint(dst, n.Number)
	dst = binary.AppendVarint(dst, n.Clock)
	return append(append(dst, n.Nonce[:]...), n.Data...)
}

func decodeNote(body []byte) (Note, error) {
	d := varint.NewReader(body, ErrFrame)
	n := Note{Kind: NoteKind(d.Byte()), Node: d.Uint(), Index: d.Uint(), Number: d.Uint(), Clock: d.Int()}
	d.Fill(n.Nonce[:])
	if n.Data = d.Rest(); len(n.Data) == 0 {
		n.Data = nil
	}
	if len(n.Data) > MaxNoteData || n.Kind == 0 || n.Kind >= noteEnd {
		d.Failf("a note of kind %d with %d bytes of data", n.Kind, len(n.Data))
	}
	return n, d.Err()
}
