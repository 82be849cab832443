// Package outlive gives work some time to finish after its context has ended.
package outlive

import (
	"context"
	"time"
)

// Context returns a context that ends d after ctx does, or d from now if ctx has already ended.
func Context(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		timer := time.AfterFunc(d, cancel)
		context.AfterFunc(longer, func() { timer.Stop() })
	})
	return longer, func() { stop(); cancel() }
}
