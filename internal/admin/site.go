package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// Promoter promotes a standby site. It needs no majority, and is safe for concurrent use.
type Promoter interface {
	// Promote plans the promotion of this node's site, and starts it if start is set. The error wraps
	// ErrNotPromotable if the promotion is refused.
	Promote(ctx context.Context, start bool) (adminapi.Promotion, error)
}

// ErrNotPromotable marks the refusal of a promotion. It has no text of its own.
var ErrNotPromotable = errors.New("")

func (a *api) switchover(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.SwitchoverBody
	if err := bodyOf(r, &want); err != nil || want.Site == "" || len(want.Site) > command.MaxMemberName {
		return badRequest(errors.New(`want {"site": NAME}`))
	}
	if _, err := a.change(r, &command.Switchover{Site: want.Site}); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, want)
}

func (a *api) promotion(w http.ResponseWriter, r *http.Request) error {
	switch p, err := a.Promoter.Promote(r.Context(), r.Method == http.MethodPost); {
	case errors.Is(err, ErrNotPromotable):
		return withStatus(http.StatusConflict, err)
	case err != nil:
		return unavailable(fmt.Errorf("promotion: %w; %s", err, adviseCheck))
	default:
		return writeJSON(w, http.StatusOK, p)
	}
}
