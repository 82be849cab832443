package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/replica"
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
	Name  string `json:"name"`
	Peer  string `json:"peer"`
	Site  string `json:"site,omitempty"`
	Join  bool   `json:"join,omitempty"`
}

type statusReply struct {
	Proof []byte `json:"proof"`
	forming.Status
	Token string `json:"token,omitempty"`
}

// askAll asks every listed member for its status.
func (f *formation) askAll(ctx context.Context) []forming.Answer {
	answers := make([]forming.Answer, len(f.cfg.Members))
	var asking sync.WaitGroup
	for i, m := range f.cfg.Members {
		asking.Go(func() {
			reply, problem := f.ask(ctx, m.Peer, false)
			answers[i] = forming.Answer{Status: reply.Status, Problem: problem}
		})
	}
	asking.Wait()
	return answers
}

// ask asks one member for its status, and for a join token if join is set. If there is no authentic reply, problem
// completes a sentence that begins with the member's name.
func (f *formation) ask(ctx context.Context, address string, join bool) (reply statusReply, problem string) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	body, st, err := peer.AskStatus(ctx, address, f.tls.Client(0), func(st tls.ConnectionState) []byte {
		// Marshal never fails.
		request, _ := json.Marshal(statusRequest{f.secret.Proof(st, false), f.cfg.Name, f.cfg.Peer, f.site(), join})
		return request
	})
	var refusal peer.StatusRefusal
	var lookup *net.DNSError
	switch {
	case errors.As(err, &refusal):
		return reply, fmt.Sprintf("refuses: %s", refusal)
	case errors.As(err, &lookup):
		return reply, "is not in DNS as " + lookup.Name
	case err != nil && certs.ClaimsMembership(st):
		return reply, "has data but gives no status, perhaps because it runs an older release"
	case err != nil:
		return reply, "does not answer at " + address
	case json.Unmarshal(body, &reply) != nil || !f.secret.Proves(reply.Proof, st, true):
		return statusReply{}, "does not prove the cluster secret"
	}
	return reply, ""
}

// Status implements peer.StatusServer. It reveals nothing to a node that does not prove the secret.
func (d *joinHandler) Status(ctx context.Context, st tls.ConnectionState, body []byte) ([]byte, error) {
	f := d.formation
	if f == nil {
		return nil, errors.New("it has data, and was started without cluster-secret-file")
	}
	var request statusRequest
	if json.Unmarshal(body, &request) != nil || !f.secret.Proves(request.Proof, st, false) {
		return nil, errors.New("the cluster secrets differ")
	}
	reply := statusReply{Proof: f.secret.Proof(st, true), Status: f.status()}
	if request.Join {
		var err error
		if reply.Token, err = d.grant(ctx, &request); err != nil {
			return nil, err
		}
	}
	return json.Marshal(reply)
}

// grant creates a join token for an empty node. The token replaces the member with the node's name or address, unless
// that member is running. Creating it takes a majority, to which the empty node cannot contribute.
//
// The node need not be in this node's own list, because a cluster grows before its members restart with the longer one.
func (d *joinHandler) grant(ctx context.Context, request *statusRequest) (string, error) {
	errNoMajority := errors.New("a majority of the cluster is not up")
	if d.replica == nil || d.replica.Ready() != nil {
		return "", errNoMajority
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	all, err := admin.Ask(ctx, d.replica.Read, (*state.Machine).Members)
	if err != nil {
		return "", errNoMajority
	}
	var old state.MemberInfo
	for _, x := range all {
		if !x.Leaving && (x.Name == request.Name || old.ID == 0 && x.Addresses.Peer == request.Peer) {
			old = x
		}
	}
	connected := func(p replica.PeerStatus) bool { return p.Node == old.ID && p.Connected }
	if old.Up || slices.ContainsFunc(d.replica.Status().Peers, connected) {
		return "", fmt.Errorf("the member %s is still running, as node %d", old.Name, old.ID)
	}
	if request.Site == command.MainSite && d.replica.Level() < command.Level4 {
		request.Site = "" // such a cluster has no other site
	}
	token, eff, err := d.members.Token(ctx, tokenLifetime, uint64(old.ID), request.Site)
	if eff.Refusal != nil {
		err = errors.New(eff.Refusal.Description)
	}
	return token.Token, err
}
