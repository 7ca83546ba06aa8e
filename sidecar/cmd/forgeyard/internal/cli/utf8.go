package cli

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ErrNotText refuses what no message can carry: it would look like an outage.
var ErrNotText = errors.New("must be text in UTF-8")

// textFlag is a flag that takes text only.
type textFlag struct{ pflag.Value }

// Set implements pflag.Value.
func (t textFlag) Set(text string) error {
	if !utf8.ValidString(text) {
		return ErrNotText
	}
	return t.Value.Set(text)
}

// TextOnly makes all flags of a command, and of those below it, refuse what is no
// text.
func TextOnly(c *cobra.Command) {
	check := func(f *pflag.Flag) {
		if _, checked := f.Value.(textFlag); !checked && f.Value.Type() != "bool" {
			f.Value = textFlag{f.Value}
		}
	}
	c.PersistentFlags().VisitAll(check)
	c.Flags().VisitAll(check)
	for _, sub := range c.Commands() {
		TextOnly(sub)
	}
}

// WrapperAnnotation marks a command whose arguments are another one, which may have
// any bytes.
const WrapperAnnotation = "wrapper"

// checkArguments is TextOnly for what is no flag.
func checkArguments(c *cobra.Command, args []string) error {
	if c.Hidden || c.Annotations[WrapperAnnotation] != "" {
		return nil
	}
	for i, text := range args {
		if !utf8.ValidString(text) {
			return &ExitError{Code: ExitUsage, Text: fmt.Sprintf("argument %d %q: %v", i+1, text, ErrNotText)}
		}
	}
	return nil
}
