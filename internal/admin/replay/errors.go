package replay

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// ErrEmptying means that a replay cannot be planned yet. The request may be repeated in a moment.
var ErrEmptying = errors.New("a purge or deletion is still adding to the history")

// errOvertaken means that another replay of the source began while this one was planned.
var errOvertaken = errors.New("overtaken")

// RefusedError reports that the state or this package has refused a request.
type RefusedError struct{ Refusal *command.Refusal }

// Error returns the refusal's description.
func (e *RefusedError) Error() string { return e.Refusal.Description }

func refuse(condition, format string, args ...any) error {
	return refusalError(&command.Refusal{Condition: condition, Description: fmt.Sprintf(format, args...)})
}

func refusalError(refused *command.Refusal) error {
	if refused == nil {
		return nil
	}
	return &RefusedError{refused}
}
