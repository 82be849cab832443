package adminapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

// BackupTimeout limits the time to take a snapshot, which needs a read barrier and a flush.
const BackupTimeout = 2 * time.Minute

// GoodBackup identifies a backup that is stored and verified, with the values that "oncemq backup verify" prints.
type GoodBackup struct {
	Cluster  string    `json:"cluster"`
	Timeline uint16    `json:"timeline"`
	Created  time.Time `json:"created"`
}

// OpenBackup asks the node for a backup and returns its stream, which the caller must close.
func (c Client) OpenBackup(ctx context.Context, rate int64, stale bool) (io.ReadCloser, error) {
	if c.Timeout != 0 {
		c.Timeout += BackupTimeout
	}
	if c.Timeout != 0 && rate > 0 {
		const largestWrite = 4 << 20 // the node pauses after each write to keep to the rate
		c.Timeout += time.Duration(largestWrite/rate) * time.Second
	}
	resp, err := c.Open(ctx, http.MethodGet, fmt.Sprintf("%s?rate=%d&stale=%t", GetBackup().path, rate, stale), nil)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}
