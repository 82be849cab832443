package admin

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// noAddress returns the error for a queue or topic that does not exist. The advice is replaced for a name that no
// queue or topic can be created with.
func noAddress(noun, name, advice string) error {
	switch {
	case strings.Contains(name, "::"):
		advice = "a name with :: is a subscription's: see oncemq sub --help, or read it with oncemq msg browse"
	case strings.HasPrefix(name, command.HistoryPrefix):
		advice = "a history needs the policy setting history on its queue or topic: see oncemq queue histories"
	case command.IsWildcard(name):
		advice = "a wildcard name exists only while it has subscriptions, and a consumer must create the first"
	}
	return fmt.Errorf("there is no %s %.300q; %s", noun, name, advice)
}

// findAddress returns the address in the path. It fails with 404 if there is none, and 409 if the parameter kind
// names the other kind.
func (a *api) findAddress(r *http.Request) (q adminapi.Queue, err error) {
	name, kind := r.PathValue("name"), r.URL.Query().Get("kind")
	if kind != "" && kind != adminapi.KindQueue && kind != adminapi.KindTopic {
		return q, badRequest(fmt.Errorf("kind %.60q: want queue or topic", kind))
	}
	noun := map[bool]string{false: adminapi.KindQueue, true: adminapi.KindTopic}[kind == adminapi.KindTopic]
	notFound := noAddress(noun, name, "see oncemq "+noun+" ls")
	found, err := find(a, r, notFound, func(v *state.View) (state.Watched, bool) {
		return v.Watch(name, a.now().UnixMilli())
	})
	if q = showQueue(&found); err == nil && kind != "" && q.Kind != kind {
		return q, withStatus(http.StatusConflict, adminapi.WrongKind(name, q.Kind, kind))
	}
	if !found.Topic {
		q.Workable = &found.Workable
	}
	return q, err
}

// checkKind checks the request's kind parameter, if it has one, before a change. An address never changes its kind,
// so only deleting and recreating it during the request could defeat the check.
func (a *api) checkKind(r *http.Request) error {
	if r.URL.Query().Get("kind") == "" {
		return nil
	}
	_, err := a.findAddress(r)
	return err
}
