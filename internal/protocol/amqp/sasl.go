package amqp

import "github.com/oncemq/oncemq/internal/message"

// SASLMechanisms offers mechanisms to the client (5.3.3.1).
type SASLMechanisms struct {
	// Mechanisms are in order of preference. The field is mandatory.
	Mechanisms []message.Symbol
}

func (*SASLMechanisms) frameType() uint8 { return FrameSASL }

// AppendAMQP implements [message.Composite].
func (x *SASLMechanisms) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeSASLMechanisms)
	w.NeedSyms(x.Mechanisms)
	return w.Close()
}

func (x *SASLMechanisms) decode(r *reader) {
	l := r.OpenList("sasl-mechanisms", 1)
	x.Mechanisms = r.NeedSyms(&l, "sasl-server-mechanisms")
	r.CloseList(&l)
}

// SASLInit chooses a mechanism (5.3.3.2).
type SASLInit struct {
	// Mechanism is mandatory.
	Mechanism message.Symbol
	// InitialResponse is nil if absent, which differs from empty for some mechanisms. It aliases the decoded bytes.
	InitialResponse []byte
	// Hostname is the name that the client dialled, or empty.
	Hostname string
}

func (*SASLInit) frameType() uint8 { return FrameSASL }

// AppendAMQP implements [message.Composite].
func (x *SASLInit) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeSASLInit)
	w.NeedSym(x.Mechanism)
	w.Bin(x.InitialResponse)
	w.Str(x.Hostname)
	return w.Close()
}

func (x *SASLInit) decode(r *reader) {
	l := r.OpenList("sasl-init", 3)
	x.Mechanism = r.NeedSym(&l, "mechanism")
	x.InitialResponse = r.Bin(&l, "initial-response")
	x.Hostname = r.Str(&l, "hostname")
	r.CloseList(&l)
}

// SASLChallenge is a challenge of the server (5.3.3.3).
type SASLChallenge struct {
	// Challenge is opaque; mandatory, may be empty. It aliases the decoded bytes.
	Challenge []byte
}

func (*SASLChallenge) frameType() uint8 { return FrameSASL }

// AppendAMQP implements [message.Composite].
func (x *SASLChallenge) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeSASLChallenge)
	w.NeedBin(x.Challenge)
	return w.Close()
}

func (x *SASLChallenge) decode(r *reader) {
	l := r.OpenList("sasl-challenge", 1)
	x.Challenge = r.NeedBin(&l, "challenge")
	r.CloseList(&l)
}

// SASLResponse answers a challenge (5.3.3.4).
type SASLResponse struct {
	// Response is opaque; mandatory, may be empty. It aliases the decoded bytes.
	Response []byte
}

func (*SASLResponse) frameType() uint8 { return FrameSASL }

// AppendAMQP implements [message.Composite].
func (x *SASLResponse) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeSASLResponse)
	w.NeedBin(x.Response)
	return w.Close()
}

func (x *SASLResponse) decode(r *reader) {
	l := r.OpenList("sasl-response", 1)
	x.Response = r.NeedBin(&l, "response")
	r.CloseList(&l)
}

// SASLOutcome ends the exchange (5.3.3.5).
type SASLOutcome struct {
	// Code is the result.
	Code SASLCode
	// AdditionalData is nil if absent. For SCRAM it is the server's signature. It aliases the decoded bytes.
	AdditionalData []byte
}

func (*SASLOutcome) frameType() uint8 { return FrameSASL }

// AppendAMQP implements [message.Composite].
func (x *SASLOutcome) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeSASLOutcome)
	w.Ubyte(uint8(x.Code))
	w.Bin(x.AdditionalData)
	return w.Close()
}

func (x *SASLOutcome) decode(r *reader) {
	l := r.OpenList("sasl-outcome", 2)
	x.Code = SASLCode(r.NeedUbyte(&l, "code", 4))
	x.AdditionalData = r.Bin(&l, "additional-data")
	r.CloseList(&l)
}
