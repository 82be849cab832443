package storage_test

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
)

func TestLossOfClassifiesErrors(t *testing.T) {
	for err, want := range map[error]storage.Loss{
		fmt.Errorf("x: %w", storage.ErrCorrupt):                                                        storage.LostPromise,
		fmt.Errorf("x: %w", storage.WithLoss(storage.LostState, fmt.Errorf("%w", storage.ErrCorrupt))): storage.LostState,
		storage.ErrDisk: 0,
		storage.WithLoss(storage.LostState, storage.ErrDisk): 0,
	} {
		if got := storage.LossOf(err); got != want {
			t.Errorf("%v: %d, want %d", err, got, want)
		}
	}
}
