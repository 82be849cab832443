package amqp

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
)

// Error is the error of a close, end, detach or rejected (2.8.14). It is a Go error too.
type Error struct {
	// Condition is one of the ErrCond constants or another symbol; mandatory.
	Condition message.Symbol
	// Description is for people.
	Description string
	// Info is for programs, such as InfoInvalidField.
	Info message.Map
}

// Error gives the condition and the description.
func (x *Error) Error() string {
	if x.Description == "" {
		return string(x.Condition)
	}
	return fmt.Sprintf("%s: %s", x.Condition, x.Description)
}

// AppendAMQP implements [message.Composite].
func (x *Error) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeError)
	w.NeedSym(x.Condition)
	w.Str(x.Description)
	w.Map(x.Info)
	return w.Close()
}

func (x *Error) decode(r *reader) {
	l := r.OpenList("error", 3)
	x.Condition = r.NeedSym(&l, "condition")
	x.Description = r.Str(&l, "description")
	x.Info = r.Map(&l, "info")
	r.CloseList(&l)
}
