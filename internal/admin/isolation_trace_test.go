package admin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// plantCorrelation is the correlation ID of all the owner's messages, so that one trace asks for all of them.
const plantCorrelation = "plant"

// trace searches as the user. The answer may name only addresses that the user may view or browse. The caller checks
// the messages, which watchingCodec has added to what the user has seen.
func (x *isolation) trace(in string) {
	path := fmt.Sprint(adminapi.Path("trace", "chain"), "?message-id=", plantCorrelation, "&max-steps=",
		adminapi.MaxChainSteps,
		"&in=", url.QueryEscape(in))
	status, answer := x.request(http.MethodGet, path, nil)
	if status == http.StatusForbidden {
		return
	}
	lines := strings.Split(strings.TrimSpace(answer), "\n")
	var last adminapi.ChainLine
	testkit.Must(x.t, json.Unmarshal([]byte(lines[len(lines)-1]), &last))
	if last.Chain == nil {
		x.t.Fatalf("the search ended without a chain: %s", answer)
	}
	chain := last.Chain
	x.count("trace", len(chain.Steps) > 0)
	browsed := slices.Concat(chain.HistoryOff, showAll(chain.Reach, func(r *trace.HistoryReach) string { return r.Queue }),
		showAll(chain.Steps, func(s *trace.ChainStep) string { return s.Message.Queue }))
	viewed := showAll(chain.NotSearched, func(s *adminapi.SkippedQueue) string { return s.Queue })
	for perm, names := range map[command.Permission][]string{command.PermBrowse: browsed, command.PermView: viewed} {
		for _, name := range names {
			if !x.Machine.Permit("team").Allows(perm, name) {
				x.t.Fatalf("a trace names %s, on which the user lacks %s\n%s", name, perm, strings.Join(x.steps, "\n"))
			}
		}
	}
}

// watchingCodec counts each message that it summarizes as seen by the team.
type watchingCodec struct {
	Codec
	broker *broker
}

func (c watchingCodec) Summarize(queue string, m *adminapi.Message) adminapi.MessageSummary {
	c.broker.seen = append(c.broker.seen, m.Encoded...)
	return adminapi.MessageSummary{Queue: queue}
}

func (n brokerNode) Heads() *state.HeadReader { return n.broker.Heads() }
