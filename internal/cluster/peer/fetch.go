package peer

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/oncemq/oncemq/internal/varint"
)

// On a fetch connection the data flows towards the node that dialled. That node requests the files of a
// checkpoint by number and offset, and the other sends them in chunks at a limited rate. The connection is
// separate from the streams, so that it delays no other traffic. If it breaks, the caller dials again and
// continues at the offset that it has reached.

const (
	// chunkBytes is the maximum amount of file data in one frame, and so in either side's memory.
	chunkBytes = 128 << 10
	// maxFetches is how many connections may fetch files at once.
	maxFetches = 2
	// fetchTimeout ends a fetch whose other side makes no progress.
	fetchTimeout = 10 * time.Second
	// maxRequest is the maximum size of a request's body.
	maxRequest = 256
)

// Source provides the data that other nodes fetch from this one. Its methods must be safe for concurrent use.
// The text of their errors is sent to the other node.
type Source interface {
	// OpenFetch opens a file of a checkpoint for reading from offset. The caller closes it.
	OpenFetch(checkpoint [16]byte, file uint64, offset int64) (io.ReadCloser, error)
	// OpenQuery answers another node's query, whose bytes this package does not interpret. The caller closes
	// the answer.
	OpenQuery(from uint64, query []byte) (io.ReadCloser, error)
}

// fetchRequest asks for a file from an offset to its end.
type fetchRequest struct {
	checkpoint   [16]byte
	file, offset uint64
}

func (r *fetchRequest) appendTo(dst []byte) []byte {
	dst = append(dst, r.checkpoint[:]...)
	return binary.AppendUvarint(binary.AppendUvarint(dst, r.file), r.offset)
}

func decodeFetchRequest(body []byte) (r fetchRequest, err error) {
	d := varint.NewReader(body, ErrFrame)
	d.Fill(r.checkpoint[:])
	r.file, r.offset = d.Uint(), d.UintUpTo(1<<62)
	return r, d.End()
}

// FetchConn is a connection for fetching files from a peer. It is not safe for concurrent use.
type FetchConn struct {
	conn net.Conn
	r    *bufio.Reader
	buf  []byte
	stop func() bool // unregisters the callback that closes conn when the context ends
}

// Fetch opens a fetch connection to a peer, which is closed when ctx ends. It returns ErrRefused or a dial
// error.
func (n *Network) Fetch(ctx context.Context, peer uint64) (*FetchConn, error) {
	conn, err := n.open(ctx, peer, purposeFetch)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	return &FetchConn{conn: conn, r: bufio.NewReaderSize(conn, 64<<10), stop: stop}, nil
}

// Get fetches a file from offset to its end, and passes it to take in pieces, which take must not keep. An
// error from take closes the connection. Get returns ErrRefused if the peer does not have the file, ErrFrame, a
// network error, or the error of take.
func (f *FetchConn) Get(checkpoint [16]byte, file uint64, offset int64, take func(piece []byte) error) error {
	request := fetchRequest{checkpoint, file, uint64(offset)}
	return f.get(frameFetch, request.appendTo(nil), take)
}

// Query sends a query of at most 256 bytes to the peer, and passes the answer to take as Get does.
func (f *FetchConn) Query(query []byte, take func(piece []byte) error) error {
	return f.get(frameQuery, query, take)
}

// get sends a request and passes the chunks of the answer to take.
func (f *FetchConn) get(request byte, body []byte, take func(piece []byte) error) error {
	f.conn.SetDeadline(time.Now().Add(fetchTimeout))
	if err := writeFrame(f.conn, request, body); err != nil {
		return err
	}
	for {
		f.conn.SetDeadline(time.Now().Add(fetchTimeout))
		kind, body, grown, err := readFrame(f.r, f.buf, chunkBytes)
		if err != nil {
			return err
		}
		f.buf = grown
		switch {
		case kind == frameRefusal:
			return fmt.Errorf("%w: %.500q", ErrRefused, body)
		case kind != frameChunk:
			return fmt.Errorf("%w: kind %d instead of a chunk", ErrFrame, kind)
		case len(body) == 0:
			return nil
		}
		if err := take(body); err != nil {
			f.conn.Close()
			return err
		}
	}
}

// Close closes the connection.
func (f *FetchConn) Close() error {
	f.stop()
	return f.conn.Close()
}

// serveFetch answers the requests on a fetch connection until it is closed.
func (n *Network) serveFetch(ctx context.Context, conn net.Conn, r *bufio.Reader, from uint64) error {
	var buf, out []byte
	counted := false
	defer func() {
		if counted {
			<-n.fetches
		}
	}()
	for {
		conn.SetDeadline(time.Now().Add(fetchTimeout))
		kind, body, grown, err := readFrame(r, buf, maxRequest)
		if err != nil {
			return err
		}
		buf = grown
		if kind == frameFetch && !counted { // queries are short, so they do not count against maxFetches
			select {
			case n.fetches <- struct{}{}:
				counted = true
			default:
				busy := fmt.Appendf(nil, "%d fetches are being served; ask again later", maxFetches)
				return writeFrame(conn, frameRefusal, busy)
			}
		}
		open, err := n.decodeRequest(kind, body, from)
		if err != nil {
			return err
		}
		if out, err = n.sendFile(ctx, conn, open, out); err != nil {
			return err
		}
	}
}

// decodeRequest decodes a request, and returns a function that opens its answer.
func (n *Network) decodeRequest(kind byte, body []byte, from uint64) (open func() (io.ReadCloser, error), err error) {
	switch kind {
	case frameFetch:
		r, err := decodeFetchRequest(body)
		return func() (io.ReadCloser, error) { return n.config.Source.OpenFetch(r.checkpoint, r.file, int64(r.offset)) }, err
	case frameQuery:
		return func() (io.ReadCloser, error) { return n.config.Source.OpenQuery(from, body) }, nil
	}
	return nil, fmt.Errorf("%w: kind %d instead of a request", ErrFrame, kind)
}

// sendFile sends the answer to one request. If the file cannot be read, it sends a refusal and keeps the
// connection open, so that the other node decides how to continue.
func (n *Network) sendFile(
	ctx context.Context, conn net.Conn, open func() (io.ReadCloser, error), out []byte,
) ([]byte, error) {
	refuse := func(err error) error { return writeFrame(conn, frameRefusal, fmt.Appendf(nil, "%.400s", err)) }
	if n.config.Source == nil {
		return out, refuse(errors.New("this node has nothing to fetch"))
	}
	file, err := open()
	if err != nil {
		return out, refuse(err)
	}
	defer file.Close()
	for err == nil {
		out = append(beginFrame(out[:0], frameChunk), make([]byte, chunkBytes)...)
		var k int
		k, err = io.ReadFull(file, out[frameHeaderBytes:])
		if k == 0 {
			break
		}
		out = out[:frameHeaderBytes+k]
		endFrame(out, 0)
		if err := n.throttle.Wait(ctx, len(out)); err != nil {
			return out, err
		}
		conn.SetDeadline(time.Now().Add(fetchTimeout))
		if _, err := conn.Write(out); err != nil {
			return out, err
		}
	}
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return out, refuse(err)
	}
	return out, writeFrame(conn, frameChunk, nil)
}
