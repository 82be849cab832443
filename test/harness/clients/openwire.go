package clients

import "encoding/binary"

// OpenWireFrame is a whole frame in OpenWire's loose encoding, with its length. Relays use it to find the place for a
// cut. It shares no code with the broker's codec.
type OpenWireFrame []byte

// NextOpenWireFrame returns the frame at the start of b, which it borrows, or nil if that is incomplete.
func NextOpenWireFrame(b []byte) OpenWireFrame {
	if len(b) < 4 {
		return nil
	}
	size := 4 + int(binary.BigEndian.Uint32(b))
	if len(b) < size {
		return nil
	}
	return b[:size]
}

func (f OpenWireFrame) kind() byte { return f[4] }

// isTransaction reports whether f is a TransactionInfo with that operation, which is its last field.
func (f OpenWireFrame) isTransaction(operation byte) bool {
	return f.kind() == 7 && f[len(f)-1] == operation
}

// IsGreeting reports whether f is a WireFormatInfo.
func (f OpenWireFrame) IsGreeting() bool { return f.kind() == 1 }

// IsLogin reports whether f is a ConnectionInfo.
func (f OpenWireFrame) IsLogin() bool { return f.kind() == 3 }

// IsAck reports whether f is an acknowledgement of any kind.
func (f OpenWireFrame) IsAck() bool { return f.kind() == 22 }

// IsSend reports whether f is a message from a producer.
func (f OpenWireFrame) IsSend() bool { return f.kind() >= 23 && f.kind() <= 28 }

// IsBegin reports whether f begins a transaction.
func (f OpenWireFrame) IsBegin() bool { return f.isTransaction(0) }

// IsEnd reports whether f ends the work of an XA branch.
func (f OpenWireFrame) IsEnd() bool { return f.isTransaction(7) }

// IsPrepare reports whether f prepares an XA branch.
func (f OpenWireFrame) IsPrepare() bool { return f.isTransaction(1) }

// IsCommit reports whether f commits a transaction, in one phase or in the second.
func (f OpenWireFrame) IsCommit() bool { return f.isTransaction(2) || f.isTransaction(3) }

// Answers reports whether f is the response to a request. Any frame answers a greeting.
func (f OpenWireFrame) Answers(request OpenWireFrame) bool {
	if request.IsGreeting() {
		return true
	}
	isResponse := f.kind() >= 30 && f.kind() <= 34
	return isResponse && string(f[10:14]) == string(request[5:9])
}
