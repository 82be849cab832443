package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestEveryCommandHasAHandlerAndACompleteHeader(t *testing.T) {
	m := New(testGroup)
	for _, kind := range command.Kinds() {
		c := command.New(kind)
		if kind != command.KindPart && m.handlers[kind].kind != kind {
			t.Errorf("%T has no handler", c)
		}
		if h := c.Header(); h.From == 0 || h.Level == 0 || h.Level > command.Level || h.Request != nil && h.Answer == 0 {
			t.Errorf("%T has the header %+v", c, h)
		}
	}
}

func TestForgottenCommandIsNamed(t *testing.T) {
	defer func() {
		if problem := fmt.Sprint(recover()); !strings.Contains(problem, "Move has no row") {
			t.Errorf("got %s", problem)
		}
	}()
	byKind(slices.DeleteFunc(New(testGroup).handlers, func(h handler) bool {
		return h.check == nil || h.kind == command.KindMove
	}))
}
