package node

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"

	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestStopJustAfterTheDirectoryWasSwappedEndsTheProcess(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		data := t.TempDir()
		directory, err := os.Open(data)
		testkit.Must(t, err)
		defer func() { _ = directory.Close() }()
		var fatal error
		n := &Node{directory: directory}
		n.opts.Config.Data = data
		n.opts.Fatal = func(err error) { fatal = err }
		ctx, stop := context.WithCancel(t.Context())
		go n.watchVolume(ctx)
		synctest.Wait()

		testkit.Must(t, os.Rename(data, t.TempDir()+"/old"))
		testkit.Must(t, os.Mkdir(data, 0o700))
		stop()
		synctest.Wait()
		if !errors.Is(fatal, errSwapped) {
			t.Errorf("the node would flush into the other directory: %v", fatal)
		}
	})
}
