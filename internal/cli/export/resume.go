package export

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq"
)

// ResumePoint describes a commit of an import, so that another process can find out where to continue.
type ResumePoint struct {
	// Before is the last imported line if Tx is rolled back, and After if it is committed.
	Before, After uint64
	Tx            oncemq.TxID
}

// String returns the form that ParseResumePoint reads.
func (p ResumePoint) String() string { return fmt.Sprintf("%d:%d:%s", p.Before, p.After, p.Tx) }

// ParseResumePoint parses the output of ResumePoint.String.
func ParseResumePoint(text string) (p ResumePoint, err error) {
	var id string
	if _, err = fmt.Sscanf(text, "%d:%d:%s", &p.Before, &p.After, &id); err == nil {
		p.Tx, err = oncemq.ParseTxID(id)
	}
	if err != nil || p.Before >= p.After {
		return ResumePoint{}, fmt.Errorf("%.100q is not a point that an import has printed", text)
	}
	return p, nil
}

// LastLine returns the last line that was imported. It first rolls the transaction back if that is undecided, so that
// a delayed commit cannot change the answer.
func (p ResumePoint) LastLine(ctx context.Context, client *oncemq.Client) (uint64, error) {
	outcome, err := client.Outcome(ctx, p.Tx)
	switch {
	case errors.Is(err, oncemq.ErrExpired):
		return 0, fmt.Errorf("%w; use the last line that the import printed, or look for line %d in the queue "+
			"and give --after", err, p.After)
	case err != nil:
		return 0, err
	case outcome == oncemq.Committed:
		return p.After, nil
	}
	return p.Before, nil
}
