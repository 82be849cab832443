package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// withPositions adds the flags of call.movePositions to a command.
func withPositions(c *cobra.Command) *cobra.Command {
	c.Flags().StringSlice("position", nil, "only the messages at these `POSITIONS`, from \"msg browse\"; "+
		"exit status 1 if one is gone or held by a consumer")
	c.Flags().Uint64("incarnation", 0, "with --position, fail unless the queue still has this incarnation `NUMBER`, "+
		"which changes when it is deleted and created again; the console's commands give it")
	checkArgs, wanted := c.Args, len(strings.Fields(c.Use))-1
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) > wanted {
			if extra := strings.Join(args[wanted:], ","); strings.Trim(extra, "0123456789,") == "" && extra != "" {
				return fmt.Errorf("%w: want %s %s; to name messages by position, write --position %s",
					config.ErrUsage, c.Parent().CommandPath(), c.Use, extra)
			}
		}
		return checkArgs(c, args)
	}
	return c
}

// byPosition reports whether the command line names messages by position, even by an empty list.
func (c *call) byPosition() bool {
	return c.Flags().Changed("position") || c.Flags().Changed("incarnation")
}

func parsePosition(text string) (uint64, error) {
	position, err := strconv.ParseUint(text, 10, 64)
	if err != nil || position == 0 {
		return 0, fmt.Errorf("%w: %q isn't a POSITION; oncemq msg browse lists the positions", config.ErrUsage, text)
	}
	return position, nil
}

// positions returns the values of --position in order, without repeats.
func (c *call) positions() (all []uint64, err error) {
	texts, err := c.Flags().GetStringSlice("position")
	switch {
	case err != nil:
		return nil, err
	case len(texts) == 0:
		return nil, fmt.Errorf("%w: --position names no message", config.ErrUsage)
	case c.Flags().Changed("selector") || c.Flags().Changed("limit"):
		return nil, fmt.Errorf("%w: --position cannot be combined with --selector or --limit", config.ErrUsage)
	}
	seen := map[uint64]bool{}
	for _, text := range texts {
		position, err := parsePosition(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		if !seen[position] {
			seen[position], all = true, append(all, position)
		}
	}
	return all, nil
}

// withMessageAt calls fn with the message at a position, and fails if there is none.
func (c *call) withMessageAt(queue string, position uint64, fn func(*adminapi.Message) error) error {
	result := fmt.Errorf("queue %s has no message at position %d", queue, position)
	_, err := c.api.Browse(c.Context(), adminapi.Browse{Queue: queue, After: adminapi.Before(position)},
		func(m *adminapi.Message) error {
			if m.Position == position {
				result = fn(m)
			}
			return errEnough
		})
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	return result
}

// movePositions moves or copies the messages of --position to a destination, or removes them if that is zero. The
// request names messages by position in every release, so no node can mistake it for one about other messages.
func (c *call) movePositions(queue string, to destination) error {
	positions, err := c.positions()
	if err != nil {
		return err
	}
	q, err := c.peek(adminapi.KindQueue, queue)
	if err != nil {
		return err
	}
	named, incarnation := uint64(len(positions)), c.number("incarnation")
	if incarnation == 0 || c.is("dry-run") || c.willConfirm() || (to.address == "" && c.guardsLoss()) {
		if positions, incarnation, err = c.waitingAt(queue, incarnation, positions); err != nil {
			return err
		}
	}
	if to.address == "" && len(positions) > 0 {
		c.warnIfKept(q)
		err := c.confirmLoss(true, "Remove %s from queue %s?", input.Counted(len(positions), "message"), queue)
		if err != nil {
			return err
		}
	}
	x := newMover(c, queue)
	if x.body, err = c.correction(); err != nil {
		return err
	}
	err = x.moveAll(incarnation, positions, to)
	err = errors.Join(err, x.closed[to])
	if missed := named - x.total.Messages - x.total.Displaced; err == nil && missed > 0 {
		err = fmt.Errorf("queue %s has no waiting message at %d of %s: consumed, moved, expired, or held by a consumer",
			queue, missed, input.Counted(named, "position"))
	}
	return x.report(named, err)
}

// waitingAt returns those positions at which a message is waiting, and the queue's incarnation. An incarnation
// of 0 matches any.
func (c *call) waitingAt(queue string, incarnation uint64, positions []uint64) (waiting []uint64, _ uint64, err error) {
	movable := map[uint64]bool{} // by position, for every message that was seen
	for _, position := range positions {
		if _, seen := movable[position]; !seen {
			b := adminapi.Browse{Queue: queue, Incarnation: incarnation, After: adminapi.Before(position), NoBodies: true}
			slice, err := c.api.Browse(c.Context(), b, func(m *adminapi.Message) error {
				movable[m.Position] = !m.Held
				return nil
			})
			if err != nil {
				return nil, 0, err
			}
			incarnation = slice.Incarnation
		}
		if movable[position] {
			waiting = append(waiting, position)
		}
	}
	return waiting, incarnation, nil
}
