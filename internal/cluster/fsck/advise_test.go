package fsck

import (
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestSingleNodeThatHasLostItsOpenSegmentIsToldToForceARecovery(t *testing.T) {
	dir := directory(t)
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	testkit.Must(t, errors.Join(d.MarkLoss(storage.LostPromise, datadir.ErrDeleted), d.Close()))
	if advice := strings.Join(check(t, dir).Advice, "\n"); !strings.Contains(advice, "recover --force-new-cluster") {
		t.Errorf("the advice is %q", advice)
	}
}
