package cmdline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// usageError is an invalid command line.
type usageError struct{ error }

func (e *usageError) Unwrap() error { return e.error }

// Usagef returns an error for an invalid flag or argument. It formats like fmt.Errorf.
func Usagef(format string, args ...any) error { return &usageError{error: fmt.Errorf(format, args...)} }

// ExitCode returns the exit code for an error of Execute.
func ExitCode(err error) int {
	if _, isUsage := errors.AsType[*usageError](err); isUsage {
		return 2
	}
	return 1
}

// Execute runs a program. What cobra rejects becomes a usage error.
func Execute(ctx context.Context, root *cobra.Command) error {
	checkBuiltInCommands(root)
	wrapFlagErrors(root)
	addUsageChecks(root)
	return root.ExecuteContext(ctx)
}

// wrapFlagErrors adds a hint to the errors of the flag parser. They become usage errors, unless the
// command makes an error of its own.
func wrapFlagErrors(c *cobra.Command) {
	for _, sub := range c.Commands() { // first, because they inherit the function of c
		wrapFlagErrors(sub)
	}
	onFlagError := c.FlagErrorFunc()
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		err = explainUnknownFlag(c, err)
		if own := onFlagError(c, err); own != err {
			return own
		}
		return Usagef("%w", err)
	})
}

func addUsageChecks(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error { return checkArguments(c, args, check) }
	}
	if c.PreRunE == nil && c.PreRun == nil { // cobra makes its own checks of the flags right after it
		c.PreRunE = func(c *cobra.Command, _ []string) error {
			return cmp.Or(trimListItems(c.Flags()), checkRequiredFlags(c))
		}
	}
	for _, sub := range c.Commands() {
		addUsageChecks(sub)
	}
}

func checkArguments(c *cobra.Command, args []string, check cobra.PositionalArgs) error {
	switch err := check(c, args); {
	case err == nil:
		return nil
	case len(args) == 0:
		return Usagef("%w. Usage: %s", err, c.UseLine())
	default:
		return Usagef("%w", err)
	}
}

// checkRequiredFlags describes each missing flag, because its help says where to find the value.
func checkRequiredFlags(c *cobra.Command) error {
	if c.DisableFlagParsing {
		return nil
	}
	var missing []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Annotations[cobra.BashCompOneRequiredFlag] != nil && !f.Changed {
			_, help := pflag.UnquoteUsage(f)
			missing = append(missing, fmt.Sprintf("--%s is required: %s", f.Name, strings.Replace(help, " (required)", "", 1)))
		}
	})
	if len(missing) > 0 {
		return Usagef("%s", strings.Join(missing, ". "))
	}
	if err := c.ValidateFlagGroups(); err != nil {
		return Usagef("%w", err)
	}
	return nil
}
