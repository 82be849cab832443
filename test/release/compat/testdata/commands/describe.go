// The test adds this file to the commands' package with "go build -overlay". The program then prints
// its command tree instead of running a command. Unlike --help, this shows hidden flags and argument counts.
package cli

import (
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func init() {
	describeForCompat("oncemq", rootCommand(io.Discard))
	os.Exit(0)
}

func describeForCompat(path string, c *cobra.Command) {
	fmt.Printf("%s: command\n", path)
	for count := range 6 {
		if c.ValidateArgs(slices.Repeat([]string{"x"}, count)) == nil {
			fmt.Printf("%s: accepts %d arguments\n", path, count)
		}
	}
	describeFlag := func(f *pflag.Flag) {
		byDefault := f.DefValue
		if f.Value.Type() == "duration" && byDefault == "0" {
			byDefault = "0s" // the same duration
		}
		fmt.Printf("%s: flag --%s (%s, default %q)\n", path, f.Name, f.Value.Type(), byDefault)
		if f.Shorthand != "" {
			fmt.Printf("%s: flag -%s for --%s\n", path, f.Shorthand, f.Name)
		}
		if f.NoOptDefVal != "" {
			fmt.Printf("%s: flag --%s needs no value\n", path, f.Name)
		}
	}
	c.LocalFlags().VisitAll(describeFlag)
	c.InheritedFlags().VisitAll(describeFlag)

	var required []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Annotations[cobra.BashCompOneRequiredFlag] != nil {
			required = append(required, f.Name)
		}
	})
	fmt.Printf("%s: required flags %v\n", path, required)

	// A command may be renamed if its old name stays as an alias.
	for _, sub := range c.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			describeForCompat(path+" "+name, sub)
		}
	}
}
