package frontend

import (
	"context"
	"crypto/md5"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/security/auth"
)

const (
	// maxLoginPacket limits, in bytes, the packets of a client that has not logged in. Its password may be a token, in
	// Base64.
	maxLoginPacket = auth.MaxToken * 3 / 2
	// defaultUser is the name that the client sends if the application gives none.
	defaultUser = "guest"
	// clientPasswordLimit is one line of Base64, in bytes. The client's encoder drops the rest of a password.
	clientPasswordLimit = 57
)

var errPasswordCut = errors.New("the client of Open MQ sends only the first 57 bytes of a password or token")

// handshake handles HELLO and AUTHENTICATE. It implements protocol.Handshake.
type handshake struct {
	cfg   *Config
	login protocol.Login
	out   output
	hello hello
	// method is empty until HELLO is answered. nonce is the challenge of a digest login.
	method, nonce string
	// refused is set after a failed login. The client closes the connection then: if the broker did so first, the
	// application would get an I/O error instead of the refusal.
	refused bool
	// authenticate is the request that has logged the client in. The codec answers it once the connection is open.
	authenticate openmq.Packet
}

// Handshake implements protocol.Protocol.
func (p *Protocol) Handshake(_ context.Context, login protocol.Login) protocol.Handshake {
	return &handshake{cfg: &p.cfg, login: login}
}

func (h *handshake) Step(ctx context.Context, input []byte) (s protocol.Step) {
	var p openmq.Packet
	size, err := openmq.PacketSize(input, maxLoginPacket)
	if err == nil && (size == 0 || size > len(input)) {
		return s
	}
	if err == nil {
		err = p.Parse(input[:size])
	}
	switch {
	case err != nil:
	case p.Type == openmq.Hello && h.method == "":
		s.Status = h.onHello(&p)
	case p.Type == openmq.Authenticate && h.method != "" && !h.refused:
		s.Status, err = h.onAuthenticate(ctx, &p)
	case p.Type == openmq.Goodbye:
		h.out.accept(&p).ok()
		s.Status, h.refused = protocol.Continue, true
	default:
		err = fmt.Errorf("a %v packet came before the login was complete", p.Type)
	}
	if err != nil {
		return protocol.Step{Status: protocol.Failed, Fault: err}
	}
	s.Consumed, s.Output = size, h.out.Take(nil)
	return s
}

func (h *handshake) onHello(p *openmq.Packet) protocol.Status {
	h.login.Started()
	r := h.out.accept(p)
	if h.hello = readHello(p, h.cfg); h.hello.level < oldestLevel {
		r.fail(openmq.StatusBadVersion, "OncemQ supports Open MQ's clients from version 4.5 on")
		return protocol.Failed
	}
	h.hello.describeBroker(r.begin(openmq.StatusOK), h.cfg.Cluster, h.login.Socket())
	r.send()

	challenge := h.out.packet(openmq.AuthenticateRequest, p.Request)
	if h.method = h.chooseMethod(); h.method == LoginDigest {
		var nonce [16]byte
		h.cfg.Random(nonce[:])
		h.nonce = hex.EncodeToString(nonce[:])
		challenge.Body = []byte(h.nonce)
	}
	challenge.Properties.AddInt("JMQStatus", openmq.StatusOK).AddString("JMQAuthType", h.method).
		AddBool("JMQChallenge", true)
	h.out.write()
	return protocol.Continue
}

// chooseMethod picks the login method, which the protocol demands before the user is known. It never asks for a
// password in clear that the node would then refuse, unless the operator has chosen basic.
func (h *handshake) chooseMethod() string {
	switch {
	case h.cfg.Login == LoginBasic, h.cfg.Login == LoginDigest:
		return h.cfg.Login
	case h.hello.supportsBasic() && h.login.Methods().Password:
		return LoginBasic
	}
	return LoginDigest
}

func (h *handshake) onAuthenticate(ctx context.Context, p *openmq.Packet) (protocol.Status, error) {
	user, proof, err := openmq.ParseCredentials(p.Body)
	if err != nil {
		return protocol.Failed, err
	}
	mechanism, err := h.check(ctx, user, proof)
	h.login.Audit(mechanism, err)
	switch {
	case err == nil:
		h.authenticate = openmq.Packet{Type: p.Type, Flags: p.Flags, Request: p.Request}
		return protocol.LoggedIn, nil
	case errors.Is(err, auth.ErrLater):
		h.out.accept(p).fail(openmq.StatusUnavailable, "logins cannot be checked now: try again later")
	case errors.Is(err, protocol.ErrMethod):
		h.out.accept(p).fail(openmq.StatusForbidden, err.Error())
	case !h.login.Methods().Password && !h.login.Socket().Secure:
		h.out.accept(p).fail(openmq.StatusForbidden, "wrong user name or password, or the user has no digest login; "+
			"the basic login needs TLS, or this client's address in the node's setting cleartext-networks")
	case errors.Is(err, errPasswordCut):
		h.out.accept(p).fail(openmq.StatusForbidden, "wrong user name or password; "+errPasswordCut.Error())
	default:
		h.out.accept(p).fail(openmq.StatusForbidden, "wrong user name or password")
	}
	h.refused = true
	return protocol.Continue, nil
}

// check authenticates the client, and returns the name of the mechanism that decided.
func (h *handshake) check(ctx context.Context, user, proof string) (mechanism string, err error) {
	if user == defaultUser && h.login.Methods().Certificate {
		if err := h.login.Certificate(ctx, ""); !errors.Is(err, auth.ErrDenied) {
			return auth.External, err
		}
	}
	if h.method == LoginDigest {
		return h.method, h.login.Digest(ctx, user, func(key [md5.Size]byte) bool {
			want := signedHex(md5.Sum([]byte(signedHex(key) + ":" + h.nonce)))
			return subtle.ConstantTimeCompare([]byte(want), []byte(proof)) == 1
		})
	}
	password, err := base64.StdEncoding.DecodeString(proof) // this skips the line breaks of a long password
	if err != nil {
		return h.method, fmt.Errorf("%w: the password is not in Base64", auth.ErrDenied)
	}
	err = h.login.Password(ctx, protocol.Credentials{Name: user, Password: string(password)})
	if errors.Is(err, auth.ErrDenied) && len(password) == clientPasswordLimit {
		err = fmt.Errorf("%w: %w", err, errPasswordCut)
	}
	return h.method, err
}

// signedHex writes a hash as the client does: as a signed number in hexadecimal, without leading zeros.
func signedHex(hash [md5.Size]byte) string {
	n := new(big.Int).SetBytes(hash[:])
	if hash[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), 8*md5.Size))
	}
	return n.Text(16)
}

func (h *handshake) Codec(gw *gateway.Conn) gateway.Codec {
	c := newConn(h.cfg, gw)
	c.open(h.hello, c.out.accept(&h.authenticate))
	return c
}
