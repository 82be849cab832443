package adminapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/oncemq/oncemq/internal/admin/trace"
)

// ChainLine is one line of the response to a ChainQuery. The last has Chain or Error, and the others report progress.
type ChainLine struct {
	// Searched counts the messages that were read so far, out of about Total.
	Searched uint64       `json:"searched"`
	Total    uint64       `json:"total"`
	Chain    *trace.Chain `json:"chain,omitempty"`
	Error    *Problem     `json:"error,omitempty"`
}

// These are the default and the limit of ChainQuery.MaxSteps.
const (
	DefaultChainSteps = 200
	MaxChainSteps     = 2000
)

// ChainQuery asks for a Chain.
type ChainQuery struct {
	// ID is a message ID, duplicate ID or correlation ID.
	ID string
	// Text replaces ID. Since and Until are as in a ReplayRequest, and Among is waiting, history or empty for both.
	// These three narrow only a search for text.
	Text, Since, Until, Among string
	// In is a regular expression for the names of the addresses to search.
	In string
	// MaxSteps limits the messages of the chain, and a tenth of it those on each side of one transaction. 0 means
	// DefaultChainSteps.
	MaxSteps uint64
}

// Chain runs a search, and reports to progress unless that is nil. With a Failover, an interrupted search starts again
// on another node.
func (c Client) Chain(
	ctx context.Context, q ChainQuery, progress func(searched, total uint64),
) (chain trace.Chain, err error) {
	query := url.Values{"message-id": {q.ID}, "in": {q.In}}
	if q.Text != "" {
		query = url.Values{"text": {q.Text}, "in": {q.In}, "since": {q.Since}, "until": {q.Until}, "among": {q.Among}}
	}
	if q.MaxSteps != 0 {
		query.Set("max-steps", strconv.FormatUint(q.MaxSteps, 10))
	}
	path := TraceChain().path + "?" + query.Encode()
	err = c.onAnyNode(ctx, http.MethodGet, path, func(node Client) error {
		resp, err := node.open(ctx, http.MethodGet, path, nil)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }() // it is only read
		chain, err = readChain(resp.Body, progress)
		return err
	})
	return chain, err
}

func readChain(body io.Reader, progress func(searched, total uint64)) (trace.Chain, error) {
	for lines := json.NewDecoder(body); ; {
		var line ChainLine
		switch err := lines.Decode(&line); {
		case err != nil:
			return trace.Chain{}, fmt.Errorf("the search was cut off: %w", err)
		case line.Error != nil:
			return trace.Chain{}, &StatusError{Code: line.Error.Status, Text: line.Error.Detail}
		case line.Chain != nil:
			return *line.Chain, nil
		case progress != nil:
			progress(line.Searched, line.Total)
		}
	}
}
