package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/security/certs"
)

const (
	// statusTimeout limits a status request.
	statusTimeout = 3 * time.Second
	// tokenLifetime is the lifetime of a join token that a node has asked for. It allows for clocks that differ.
	tokenLifetime = 5 * time.Minute
)

// statusRequest and statusReply are described in docs/format/peer.md.
type statusRequest struct {
	Proof []byte `json:"proof"`
	forming.Status
	Peer string `json:"peer"`
	Site string `json:"site,omitempty"`
	Join bool   `json:"join,omitempty"`
}

type statusReply struct {
	Proof []byte `json:"proof"`
	forming.Status
	Token string `json:"token,omitempty"`
}

// askAll asks every listed member for its status.
func (f *formation) askAll(ctx context.Context, own forming.Status) []forming.Answer {
	answers := make([]forming.Answer, len(f.cfg.Members))
	var asking sync.WaitGroup
	for i, m := range f.cfg.Members {
		asking.Go(func() { answers[i], _ = f.ask(ctx, m.Peer, own, false) })
	}
	asking.Wait()
	return answers
}

// ask asks one member for its status, and for a join token if join is set. If there is no authentic reply, the answer's
// Problem completes a sentence that begins with the member's name.
func (f *formation) ask(ctx context.Context, address string, own forming.Status, join bool) (
	answer forming.Answer, token string,
) {
	secret := f.secret.Load()
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	body, st, err := peer.AskStatus(ctx, address, f.tls.Client(0), func(st tls.ConnectionState) []byte {
		// Marshal never fails.
		request, _ := json.Marshal(statusRequest{secret.Proof(st, false), own, f.cfg.Peer, f.machine.Site(), join})
		return request
	})
	if err != nil && ctx.Err() != nil {
		// Its certificate is no claim, because the member may well have the secret.
		return forming.Answer{Problem: fmt.Sprintf("does not answer at %s within %s", address, statusTimeout)}, ""
	}
	answer.Claim = certs.ClaimedCluster(st)
	var reply statusReply
	var refusal peer.StatusRefusal
	var lookup *net.DNSError
	switch {
	case errors.As(err, &refusal):
		answer.Problem = fmt.Sprintf("refuses: %s", refusal)
	case errors.As(err, &lookup):
		answer.Problem = "is not in DNS as " + lookup.Name
	case err != nil && answer.Claim != "":
		answer.Problem = "closes the connection without a status: it is stopping, overloaded or older than v0.4.0"
	case err != nil:
		answer.Problem = "does not answer at " + address
	case json.Unmarshal(body, &reply) != nil || !secret.Proves(reply.Proof, st, true):
		answer.Problem = "does not prove the cluster secret"
	default:
		return forming.Answer{Status: reply.Status}, reply.Token
	}
	return answer, ""
}

// Status implements peer.StatusServer. It reveals nothing to a node that does not prove the secret.
func (d *joinHandler) Status(ctx context.Context, st tls.ConnectionState, body []byte) ([]byte, error) {
	f := d.formation
	if f == nil {
		return nil, errors.New("it has data, and was started without cluster-secret-file")
	}
	var request statusRequest
	secret := f.secret.Load()
	if json.Unmarshal(body, &request) != nil {
		return nil, errors.New("the request is not a status")
	}
	proven := secret.Proves(request.Proof, st, false)
	f.hear(request.Status, proven)
	if !proven {
		return nil, errors.New(forming.SecretsDiffer)
	}
	reply := statusReply{Proof: secret.Proof(st, true), Status: f.status(d.observe())}
	if request.Join {
		var err error
		if reply.Token, err = d.grant(ctx, &request); err != nil {
			return nil, err
		}
	}
	return json.Marshal(reply)
}

// hear passes on the status that came with a request. proven is set if the caller has the secret.
func (f *formation) hear(caller forming.Status, proven bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if proven {
		f.machine.Heard(caller)
	} else {
		f.machine.Overheard(caller)
	}
}

// grant creates a join token for an empty node, if package forming admits it. That takes a majority, to which the empty
// node cannot contribute.
func (d *joinHandler) grant(ctx context.Context, request *statusRequest) (string, error) {
	if d.replica == nil || d.replica.Ready() != nil {
		return "", forming.ErrNoMajority
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	current, err := admin.Ask(ctx, d.replica.Read, (*state.View).Members)
	if err != nil {
		return "", forming.ErrNoMajority
	}
	v := d.observe()
	v.Members = current
	d.formation.mu.Lock()
	replace, err := d.formation.machine.Admit(v, request.Status, request.Peer)
	d.formation.mu.Unlock()
	if err != nil {
		return "", err
	}
	if request.Site == command.MainSite && !command.Sites.In(d.replica.Level()) {
		request.Site = "" // such a cluster has no other site
	}
	token, eff, err := d.members.Token(ctx, tokenLifetime, uint64(replace), request.Site)
	if eff.Refusal != nil {
		err = errors.New(eff.Refusal.Description)
	}
	return token.Token, err
}
