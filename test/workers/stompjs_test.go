package workers

import (
	"bytes"
	"encoding/binary"
	"os/exec"
	"testing"

	"github.com/oncemq/oncemq/test/stomp"
)

func TestJavaScriptWorkerReportsTrueOutcomes(t *testing.T) {
	t.Parallel()
	cmd := stomp.Node(t, "../../examples/javascript/worker.js")
	Test(t, Worker{
		WebSocket: true, NewRecognizer: func() Recognizer { return new(stompOverWebSocket) },
		Command: func(addrs []string) *exec.Cmd {
			for _, addr := range addrs {
				cmd.Args = append(cmd.Args, "ws://"+addr)
			}
			return cmd
		},
	})
}

// stompOverWebSocket finds COMMIT frames. Their reply is the receipt that has the transaction's name.
type stompOverWebSocket struct {
	upgraded bool
	up, down []byte
	reply    []byte
}

func (s *stompOverWebSocket) Commit(b []byte) (found bool) {
	s.up = append(s.up, b...)
	if _, rest, ok := bytes.Cut(s.up, []byte("\r\n\r\n")); ok && !s.upgraded {
		s.up, s.upgraded = rest, true
	}
	for s.upgraded {
		message, ok := s.nextMessage()
		if !ok {
			break
		}
		if rest, ok := bytes.CutPrefix(message, []byte("COMMIT\ntransaction:")); ok {
			name, _, _ := bytes.Cut(rest, []byte("\n"))
			found, s.reply, s.down = true, []byte("RECEIPT\nreceipt-id:"+string(name)+"\n"), nil
		}
	}
	return found
}

// nextMessage unmasks the worker's next message, which has less than 64 KiB.
func (s *stompOverWebSocket) nextMessage() (message []byte, ok bool) {
	if len(s.up) < 6 {
		return nil, false
	}
	size, mask := int(s.up[1]&0x7f), 2
	if size == 126 {
		size, mask = int(binary.BigEndian.Uint16(s.up[2:])), 4
	}
	if len(s.up) < mask+4+size {
		return nil, false
	}
	for i, c := range s.up[mask+4:][:size] {
		message = append(message, c^s.up[mask+i%4])
	}
	s.up = s.up[mask+4+size:]
	return message, true
}

func (s *stompOverWebSocket) Reply(b []byte) bool {
	if s.down = append(s.down, b...); s.reply == nil || !bytes.Contains(s.down, s.reply) {
		return false
	}
	s.reply = nil
	return true
}
