package admin

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestInProcessRequestsCarryTheCredentialsAndSurviveAnAbort(t *testing.T) {
	t.Parallel()
	origin := httptest.NewRequest(http.MethodGet, "/", nil)
	origin.TLS = &tls.ConnectionState{}
	origin.Header.Set("Authorization", "Bearer theirs")
	client := onBehalfOf(origin, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer theirs" || r.TLS != origin.TLS || r.RemoteAddr != origin.RemoteAddr {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_ = writeJSON(w, http.StatusOK, adminapi.Message{Position: 1})
		panic(http.ErrAbortHandler)
	}))
	seen := 0
	_,
		err := client.Browse(t.Context(), adminapi.Browse{Queue: "q"}, func(*adminapi.Message) error { seen++; return nil })
	if seen != 1 || err == nil || adminapi.StatusOf(err) != 0 {
		t.Errorf("read %d messages, then %v; want one message and then a broken stream", seen, err)
	}
}
