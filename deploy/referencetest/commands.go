package referencetest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

// command is what the page and the man page say about one command.
type command struct {
	*cobra.Command
	Own, Shared []commandFlag // Shared also apply to its subcommands
}

type commandFlag struct{ Name, Syntax, Meaning string }

// CheckProgram checks the man page of a program and its section of commands.md, or writes them.
// root is the folder of the module. Two programs must not update at the same time.
func CheckProgram(t *testing.T, root string, program *cobra.Command, update bool) {
	t.Helper()
	commands, err := listCommands(program)
	require.NoError(t, err)
	checkFile(t, filepath.Join(root, "deploy/man", program.Name()+".1"), renderTemplate(t, "man.tmpl", commands), update)

	path := filepath.Join(root, "docs/reference/commands.md")
	old, err := os.ReadFile(path)
	if !errors.Is(err, os.ErrNotExist) {
		require.NoError(t, err)
	}
	page := renderTemplate(t, "commands.tmpl", nil)
	for _, name := range []string{"forgeyard", "forgeyard-authority", "forgeyard-sidecar"} {
		heading := "\n## " + name + "\n"
		_, section, _ := strings.Cut(string(old), heading)
		section, _, _ = strings.Cut(section, "\n## ")
		if name == program.Name() {
			section = renderTemplate(t, "program", listEntries(commands))
		}
		page += heading + section
	}
	checkFile(t, path, page, update)
}

// listCommands returns a program and all its commands that are not hidden, in the order of their paths.
// A command with several paths is listed once, under the shortest.
func listCommands(program *cobra.Command) ([]command, error) {
	var errs []error
	all := []command{{Command: program}}
	for i := 0; i < len(all); i++ { // breadth first, so that the shorter path comes first
		c := &all[i]
		if strings.TrimSpace(c.Short) == "" {
			errs = append(errs, fmt.Errorf("%s has no description: set its Short", c.CommandPath()))
		}
		errs = append(errs, c.collectFlags())
		if slices.ContainsFunc(all[:i], c.isSameAs) {
			all = slices.Delete(all, i, i+1)
			i--
			continue
		}
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				all = append(all, command{Command: sub})
			}
		}
	}
	slices.SortFunc(all, func(a, b command) int { return cmp.Compare(a.CommandPath(), b.CommandPath()) })
	return all, errors.Join(errs...)
}

// Synopsis returns the command with its arguments, or nothing if it takes none.
func (c command) Synopsis() string {
	if _, arguments, ok := strings.Cut(c.Use, " "); ok {
		return c.CommandPath() + " " + arguments
	}
	return ""
}

func (c command) isSameAs(other command) bool {
	return c.Use == other.Use && c.Short == other.Short && c.Long == other.Long && slices.Equal(c.Own, other.Own) &&
		slices.EqualFunc(c.Commands(), other.Commands(), func(a, b *cobra.Command) bool { return a.Use == b.Use })
}

func (c *command) collectFlags() (err error) {
	flags := c.LocalFlags()
	flags.SortFlags = true
	flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Hidden:
		case strings.TrimSpace(f.Usage) == "":
			err = errors.Join(err, fmt.Errorf("%s --%s has no description: set its usage", c.CommandPath(), f.Name))
		case c.PersistentFlags().Lookup(f.Name) != nil:
			c.Shared = append(c.Shared, describeFlag(f))
		default:
			c.Own = append(c.Own, describeFlag(f))
		}
	})
	return err
}

func describeFlag(f *pflag.Flag) commandFlag {
	value, meaning := pflag.UnquoteUsage(f)
	syntax := "--" + f.Name
	if f.Shorthand != "" {
		syntax = "-" + f.Shorthand + ", " + syntax
	}
	if f.NoOptDefVal == "" {
		plain := map[string]string{"int": "number", "int32": "number", "uint": "number", "func": "value", "stringArray": "string"}
		syntax += " " + cmp.Or(plain[value], value, "value")
	}
	switch {
	case f.Annotations[cobra.BashCompOneRequiredFlag] != nil && !strings.Contains(meaning, "required"):
		meaning += " (required)"
	case cmdline.ShownDefault(f) != "":
		meaning += " (default `" + f.DefValue + "`)"
	}
	return commandFlag{Name: f.Name, Syntax: syntax, Meaning: meaning}
}
