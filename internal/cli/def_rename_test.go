package cli

import (
	"path/filepath"
	"strconv"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
)

func TestMessageTakesARouteOnceAtEveryStepOfItsRenaming(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	o.all("queue create a", "queue create b", "route add old --from a --to b")
	api := adminapi.Client{Addr: o.admin}
	have, err := definitions.Export(t.Context(), api)
	if err != nil {
		t.Fatal(err)
	}
	want := *have
	want.Routes = map[string]adminapi.RouteSpec{"new": have.Routes["old"]}
	changes, _, err := definitions.Diff(have, &want, true)
	if err != nil || len(changes) != 2 {
		t.Fatal(changes, err)
	}
	for i, c := range changes {
		if err := c.Apply(t.Context(), api); err != nil {
			t.Fatal(err)
		}
		o.all("msg send a text")
		o.wantCount("b", strconv.Itoa(i+1))
	}
}
