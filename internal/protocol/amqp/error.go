package amqp

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
)

// Error is the error in a Close, End, Detach or Rejected (2.8.14). It is also a Go error.
type Error struct {
	// Condition is one of the ErrCond constants or another symbol. It is mandatory.
	Condition message.Symbol
	// Description is a text for people.
	Description string
	// Info holds details for programs, such as InfoInvalidField.
	Info message.Map
}

// Error returns the condition and the description.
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
