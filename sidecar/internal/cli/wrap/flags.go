package wrap

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// KeyFlagSetter reads --key like the Idempotency-Key header, with or without quotes. It refuses an
// empty key, which is a mistake such as an unset variable.
func KeyFlagSetter(key *string) func(string) error {
	return func(text string) (err error) {
		*key, err = idempotency.ParseKey(text)
		if invalid, ok := errors.AsType[*idempotency.InvalidError](err); ok {
			return errors.New(invalid.Allowed)
		}
		return err
	}
}

// EndFlagsAtCommand makes the first word that is not a flag start the command that cmd runs. All
// words after it belong to that command, with or without "--" before it.
func EndFlagsAtCommand(cmd *cobra.Command) {
	cmd.Flags().SetInterspersed(false)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		text := err.Error()
		if _, unknown := errors.AsType[*pflag.NotExistError](err); unknown {
			text += " (flags of the command itself come after its name)"
		}
		return &cli.ExitError{Code: cli.ExitUsage, Text: text}
	})
}

// ParseScopeFlag reads a value of --scope. Its error names the flag.
func ParseScopeFlag(text string) (scope.Scope, error) {
	s, err := scope.Parse(text)
	invalid, ok := errors.AsType[*scope.InvalidError](err)
	switch {
	case !ok:
		return s, err
	case invalid.Field == "scope":
		return s, fmt.Errorf("--scope %.200q: %s", text, invalid.Allowed)
	}
	return s, fmt.Errorf("--scope: %s %.200q: %s", invalid.Field, invalid.Value, invalid.Allowed)
}

// IsMisleadingRune reports whether a name must not have the character: it ends a line, changes the
// direction of the text, or controls the terminal.
func IsMisleadingRune(r rune) bool {
	return unicode.IsControl(r) || lease.Misleading(r)
}

// CheckName refuses what the authority does not accept as a name.
func CheckName(flag, text string) error {
	switch {
	case len(text) > lease.MaxName:
		return fmt.Errorf("%s %q: must have at most %d characters", flag, text, lease.MaxName)
	case strings.ContainsFunc(text, IsMisleadingRune):
		return fmt.Errorf("%s %q: must be one line, without control characters", flag, text)
	}
	return nil
}

// MaxDetach is the longest time for which the local API detaches a hold.
const MaxDetach = 24 * time.Hour

// LineageVariable names the operation that a run belongs to, for the runs inside it.
const LineageVariable = cli.OwnPrefix + "LINEAGE"
