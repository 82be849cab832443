package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// readTyped makes the flags and arguments of c and its subcommands read values as package input does. The flag's type
// selects the reader; for text, its placeholder in the help does, such as FILE. No command can therefore forget it.
func readTyped(c *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		_, done := f.Value.(typedValue)
		if normalize := normalizerOf(f); normalize != nil && !done {
			f.Value = typedValue{f.Value, normalize}
		}
		if f.Value.Type() == "duration" && f.DefValue == "0s" {
			f.DefValue = "0" // the help omits a zero default only if it recognises it
		}
	}
	c.Flags().VisitAll(wrap)
	c.PersistentFlags().VisitAll(wrap)
	if run := c.RunE; run != nil {
		c.RunE = func(c *cobra.Command, args []string) error {
			if err := readArguments(c, args); err != nil {
				return err
			}
			return run(c, args)
		}
	}
	for _, below := range c.Commands() {
		readTyped(below)
	}
}

// typedValue passes a flag's text on in the form that pflag reads correctly.
type typedValue struct {
	pflag.Value
	normalize func(string) (string, error)
}

func (v typedValue) Set(text string) error {
	text, err := v.normalize(text)
	if err != nil {
		return err
	}
	if err = v.Value.Set(text); errors.Is(err, strconv.ErrRange) {
		return errors.New("too large")
	}
	return err
}

// normalizerOf returns nil for a type of flag that reads its value itself.
func normalizerOf(f *pflag.Flag) func(string) (string, error) {
	placeholder, usage := pflag.UnquoteUsage(f)
	switch kind := f.Value.Type(); {
	case kind == "bool":
		return printed(input.Bool)
	case kind == "duration":
		return printed(input.Duration)
	case kind == "int" && strings.Contains(usage, "in bytes"):
		return signed(printed(input.Size))
	case kind == "int" || kind == "int32" || kind == "int64":
		return signed(printed(input.Number))
	case kind == "uint" || kind == "uint32" || kind == "uint64":
		return printed(input.Number)
	case kind == "stringSlice":
		return func(text string) (string, error) { return strings.Join(input.List(text), ","), input.CheckUTF8(text) }
	case kind == "string" && isPath(placeholder):
		return input.Path
	case kind == "string" && strings.HasPrefix(placeholder, "ADDR"):
		return func(text string) (string, error) { return input.Clean(text), nil }
	case kind == "string" || (kind == "stringArray" && f.Name == "property"):
		return func(text string) (string, error) { return text, input.CheckUTF8(text) }
	}
	return nil
}

func printed[T any](read func(string) (T, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		v, err := read(text)
		return fmt.Sprint(v), err
	}
}

// signed lets a negative number through, so that the command can name the range that it allows.
func signed(normalize func(string) (string, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		digits, negative := strings.CutPrefix(input.Clean(text), "-")
		digits, err := normalize(digits)
		if negative {
			digits = "-" + digits
		}
		return digits, err
	}
}

func isPath(placeholder string) bool {
	placeholder = strings.TrimPrefix(placeholder, "[")
	return strings.HasPrefix(placeholder, "FILE") || strings.HasPrefix(placeholder, "DIR")
}

// readArguments resolves in place the arguments that the command's usage calls FILE or DIR. The others must be UTF-8.
// They keep their spaces, which names may have.
func readArguments(c *cobra.Command, args []string) (err error) {
	placeholders := strings.Fields(c.Use)
	for i, arg := range args {
		if isPath(placeholders[min(i+1, len(placeholders)-1)]) {
			args[i], err = input.Path(arg)
		} else {
			err = input.CheckUTF8(arg)
		}
		if err != nil { // without the argument, which may be a secret
			return fmt.Errorf("%w: argument %d of %s: %w", config.ErrUsage, i+1, c.CommandPath(), err)
		}
	}
	return nil
}
