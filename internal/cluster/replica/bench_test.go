package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// BenchmarkRaw measures synced writes of 1 KB commands to the leader of three in-process nodes. Each writer
// waits for one write before it starts the next.
func BenchmarkRaw(b *testing.B) {
	for _, writers := range []int{1, 16, 256} {
		b.Run(fmt.Sprint(writers), func(b *testing.B) {
			addresses, err := localcluster.FreeAddrs(3)
			testkit.Must(b, err)
			peers := map[command.NodeID]string{1: addresses[0], 2: addresses[1], 3: addresses[2]}
			c := newCluster(b, 3, func(o *Options) { // with real sockets, syncs and limits
				o.Peers, o.Listener, o.Dial, o.FS, o.Limits = peers, nil, nil, nil, Limits{}
			})
			w := c.leader().RawWriter()
			text := strings.Repeat("x", 1000)
			var left atomic.Int64
			left.Store(int64(b.N))
			var mu sync.Mutex
			var took []time.Duration
			var wg sync.WaitGroup
			b.ResetTimer()
			for range writers {
				wg.Go(func() {
					var own []time.Duration
					for left.Add(-1) >= 0 {
						at := time.Now()
						if err := w.Write(context.Background(), body(text)); err != nil {
							b.Error(err)
							return
						}
						own = append(own, time.Since(at))
					}
					mu.Lock()
					defer mu.Unlock()
					took = append(took, own...)
				})
			}
			wg.Wait()
			b.StopTimer()
			slices.Sort(took)
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "p50-µs")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs")
		})
	}
}
