package admin

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPanicOfAHandlerIsLoggedWithItsStack(t *testing.T) {
	var log strings.Builder
	withoutNode := Handler(Config{Dev: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	defer func() {
		if recover() == nil || !strings.Contains(log.String(), "node.bug") || !strings.Contains(log.String(), ".go:") {
			t.Errorf("the log has: %s", &log)
		}
	}()
	withoutNode.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost/livez", nil))
}
