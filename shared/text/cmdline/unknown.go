package cmdline

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// maxTypos is by how many characters a suggestion may differ from what was typed.
const maxTypos = 2

// relatedFlags are flags of different commands that users take for one another. They are no aliases,
// because they differ: --seen records what was checked, and --reason why something is done.
var relatedFlags = [][]string{
	{"reason", "seen", "note"},
	{"for", "until", "valid-for", "keep-for"},
	{"wait", "timeout"},
	{"since", "from", "down-since"},
}

func newUnknownCommandError(c *cobra.Command, name string) error {
	return Usagef("unknown command %q: `%s --help` lists all commands%s", name, c.CommandPath(), formatSuggestions(c.SuggestionsFor(name)))
}

// explainUnknownFlag names the likely mistake behind an unknown flag: a mistyped subcommand, which would
// have the flag, or another name for it. It returns other errors as they are.
func explainUnknownFlag(c *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	if first := c.Flags().Arg(0); isMistypedSubcommand(c, first) {
		return newUnknownCommandError(c, first)
	}
	if similar := findSimilarFlags(c, unknown.GetSpecifiedName()); len(similar) > 0 {
		return fmt.Errorf("%w%s", err, formatSuggestions(similar))
	}
	return err
}

func isMistypedSubcommand(c *cobra.Command, word string) bool {
	if word == "" {
		return false
	}
	c.SuggestionsMinimumDistance = maxTypos
	return c.Annotations[ParentAnnotation] != "" || len(c.SuggestionsFor(word)) > 0
}

// findSimilarFlags returns the flags of a command that are spelled or used like an unknown one.
func findSimilarFlags(c *cobra.Command, unknown string) (similar []string) {
	typos := min(maxTypos, len(unknown)/2) // short names are alike by chance
	c.Flags().VisitAll(func(f *pflag.Flag) {
		isRelated := slices.ContainsFunc(relatedFlags, func(names []string) bool {
			return slices.Contains(names, unknown) && slices.Contains(names, f.Name)
		})
		if !f.Hidden && (isRelated || usertext.EditDistance(unknown, f.Name) <= typos) {
			similar = append(similar, "--"+f.Name)
		}
	})
	return similar
}

func formatSuggestions(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "; did you mean " + strings.Join(names, " or ") + "?"
}
