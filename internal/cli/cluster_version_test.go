package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestFinalizeNamesThePoliciesWhoseMeaningChanges(t *testing.T) {
	for level, isNamed := range map[int]bool{11: true, 12: false} {
		answers := map[string]string{
			"/api/v1/cluster": fmt.Sprintf(`{"level": %d}`, level),
			"/api/v1/policies": `{"policies": [{"pattern": "jobs", "settings": {"max-failures": 3}},
				{"pattern": "orders.#", "settings": {"max-failures": 100}}]}`,
			"/api/v1/cluster/finalize": fmt.Sprintf(`{"was": %d, "level": 12}`, level),
		}
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, answers[r.URL.Path])
		}))
		var said strings.Builder
		args := []string{"cluster", "finalize", "--admin", node.Listener.Addr().String()}
		status := runWith(t.Context(), args, strings.NewReader(""), &said, &said)
		node.Close()
		hasCure := strings.Contains(said.String(), "oncemq policy update 'orders.#' redelivery-delay=0\nthe cluster was")
		if status != exitOK || hasCure != isNamed || strings.Contains(said.String(), "jobs") {
			t.Errorf("at level %d, status %d: %s", level, status, &said)
		}
	}
}
