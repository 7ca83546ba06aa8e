package cmdline

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// usageWidth is the column at which the descriptions of flags wrap.
const usageWidth = 110

const manualURL = "https://github.com/forgeyard/concurrency/tree/main/docs"

// Annotations that Usage reads.
const (
	GroupAnnotation  = "group"  // of a flag: the title under which it is listed
	EndAnnotation    = "end"    // of a command: the last section of its help
	ParentAnnotation = "parent" // of a command: it only has subcommands
)

// Usage shows how a command is used: subcommands and flags by group, in the order
// in which they were declared.
func Usage(c *cobra.Command) error {
	var b strings.Builder
	b.WriteString("Usage:\n")
	if c.Annotations[ParentAnnotation] == "" {
		fmt.Fprintf(&b, "  %s\n", c.UseLine())
	}
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "  %s <command>\n", c.CommandPath())
	}
	if len(c.Aliases) > 0 {
		fmt.Fprintf(&b, "\nAlias: %s\n", strings.Join(c.Aliases, ", "))
	}
	if c.HasExample() {
		fmt.Fprintf(&b, "\nExamples:\n%s\n", c.Example)
	}
	writeCommandList(&b, c)
	writeFlagList(&b, c.LocalFlags(), "Flags")
	writeFlagList(&b, c.InheritedFlags(), "Flags of every command")
	if end := c.Annotations[EndAnnotation]; end != "" {
		fmt.Fprintf(&b, "\n%s\n", end)
	}
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nRun `%s <command> --help` for details.\nManual: %s\n", c.CommandPath(), manualURL)
	}
	_, err := io.WriteString(c.OutOrStdout(), b.String())
	return err
}

// writeCommandList lists the subcommands under the titles of their groups.
func writeCommandList(b *strings.Builder, c *cobra.Command) {
	width := 0
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			width = max(width, len(sub.Name()))
		}
	}
	others := &cobra.Group{Title: "Commands"}
	if len(c.Groups()) > 0 {
		others.Title = "More"
	}
	for _, g := range append(c.Groups(), others) {
		title := "\n" + g.Title + ":\n"
		for _, sub := range c.Commands() {
			if sub.GroupID == g.ID && (sub.IsAvailableCommand() || sub.Name() == "help") {
				fmt.Fprintf(b, "%s  %-*s  %s\n", title, width, sub.Name(), sub.Short)
				title = ""
			}
		}
	}
}

// AddCommandGroup adds commands that the help lists under a title.
func AddCommandGroup(to *cobra.Command, title string, commands ...*cobra.Command) {
	if !to.ContainsGroup(title) {
		to.AddGroup(&cobra.Group{ID: title, Title: title})
	}
	for _, c := range commands {
		c.GroupID = title
	}
	to.AddCommand(commands...)
}

// writeFlagList lists flags under the titles of their groups.
func writeFlagList(b *strings.Builder, flags *pflag.FlagSet, otherwise string) {
	var titles []string
	sets := map[string]*pflag.FlagSet{}
	flags.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		title := otherwise
		if g := f.Annotations[GroupAnnotation]; len(g) > 0 {
			title = g[0]
		}
		if !slices.Contains(titles, title) {
			titles, sets[title] = append(titles, title), pflag.NewFlagSet(title, pflag.ContinueOnError)
			sets[title].SortFlags = false
		}
		shown := *f
		shown.Value = plainFlag{f.Value}
		shown.DefValue = ShownDefault(f)
		sets[title].AddFlag(&shown)
	})
	for _, title := range titles {
		fmt.Fprintf(b, "\n%s:\n%s", title, sets[title].FlagUsagesWrapped(usageWidth))
	}
}

// ShownDefault returns the default that the help adds to the description of a flag. It is empty if the
// default is 0, false or an empty list, or if the description names it.
func ShownDefault(f *pflag.Flag) string {
	isZero := slices.Contains([]string{"0", "false", "[]"}, f.DefValue)
	if isZero || strings.Contains(f.Usage, "(default") {
		return ""
	}
	return f.DefValue
}

// plainFlag shows a flag without details of its type: a switch without true and false, a number
// without its size.
type plainFlag struct{ pflag.Value }

func (p plainFlag) Type() string {
	switch t := p.Value.Type(); t {
	case "bool":
		return "boolfunc"
	case "int32", "uint64":
		return "number"
	case "func":
		return "value"
	default:
		return t
	}
}

// IsBoolFlag is what pflag asks of a flag that needs no value.
func (p plainFlag) IsBoolFlag() bool { return p.Value.Type() == "bool" }
