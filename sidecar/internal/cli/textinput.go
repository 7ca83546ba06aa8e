package cli

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// ErrNotText refuses what no message can carry: it would look like an outage.
var ErrNotText = errors.New("must be text in UTF-8")

// WrapperAnnotation marks a command whose arguments are another one, which may have
// any bytes.
const WrapperAnnotation = cmdline.WrapperAnnotation

// NormalizeFlagInput makes all flags of a command and its subcommands accept values as users type
// or paste them, and reject invalid UTF-8.
func (a *App) NormalizeFlagInput(root *cobra.Command) {
	cmdline.ReadFlags(root, func(f *pflag.Flag) cmdline.Reader {
		if f.Value.Type() == "bool" {
			return nil
		}
		return func(text string) (string, error) {
			if !utf8.ValidString(text) {
				return "", ErrNotText
			}
			if read := cmdline.ByType(f); read != nil {
				return read(text)
			}
			return a.normalizeFlagValue(f, text), nil
		}
	})
	addExtraArgsHint(root)
}

// normalizeFlagValue reads a value by the name of its flag, which means the same in every command. A free
// text stays as it is, and so does a wrong one: the flag refuses it in its own words.
func (a *App) normalizeFlagValue(f *pflag.Flag, text string) string {
	switch f.Name {
	case "scope", "node":
		return a.normalizeName(text)
	case "reservation", "effect":
		return usertext.ID(text)
	case "state", "kind", "mode", "outcome", "cause", "output", "retry-safety", "head":
		return strings.ToLower(usertext.Term(text))
	case "tenant", "action", "without", "failed", "unclear":
		words := strings.Split(text, ",")
		for i := range words {
			words[i] = usertext.Word(words[i])
		}
		return strings.Join(words, ",")
	case "units", "priority", "ordinal", "busy-exit-code":
		if digits, err := usertext.Digits(text); err == nil {
			return digits
		}
	}
	return text
}

// normalizeName reads a scope, a pattern or a node. Punctuation at its end is a valid part of it and makes
// it another one, so it stays, with a note.
func (a *App) normalizeName(text string) string {
	text = usertext.Word(text)
	if without := strings.TrimRight(text, ".:"); without != text && without != "" {
		a.Say("note: %q is not the same as %q: the %q at its end is a part of the name", text, without, text[len(without):])
	}
	return text
}

// normalizeArguments is NormalizeFlagInput for positional arguments. It changes args, which cobra
// hands to the command.
func (a *App) normalizeArguments(c *cobra.Command, args []string) error {
	if c.Hidden || c.Annotations[WrapperAnnotation] != "" {
		return nil
	}
	for i, text := range args {
		if !utf8.ValidString(text) {
			return &ExitError{Code: ExitUsage, Text: fmt.Sprintf("argument %d %q: %v", i+1, text, ErrNotText)}
		}
		args[i] = a.normalizeArgument(firstPlaceholder(c), text)
	}
	return nil
}

// normalizeArgument reads a text by the placeholder that the usage of its command has for it.
func (a *App) normalizeArgument(placeholder, text string) string {
	switch placeholder {
	case "scope", "pattern", "id", "request":
		return a.normalizeName(usertext.ID(text))
	case "node":
		return a.normalizeName(text)
	case "attempt", "fingerprint":
		return usertext.Term(text)
	}
	return text
}

// addExtraArgsHint makes the refusal of too many arguments show them. Most often the shell has split the
// value of a flag.
func addExtraArgsHint(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			if err != nil && len(args) > 1 && check(c, args[:1]) == nil {
				return fmt.Errorf("%w: %q. A value with spaces needs quotes around it", err, args)
			}
			return err
		}
	}
	for _, sub := range c.Commands() {
		addExtraArgsHint(sub)
	}
}
