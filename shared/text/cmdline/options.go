package cmdline

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// WrapperAnnotation marks a command whose arguments are another command.
const WrapperAnnotation = "wrapper"

// Straighten returns the arguments with hyphens in the place of the typographic dashes of options
// and subcommands. It refuses what the shell has split in another way than the reader saw it.
func Straighten(root *cobra.Command, args []string) ([]string, error) {
	args = slices.Clone(args)
	for cmd, i := root, 0; i < len(args) && !cmd.DisableFlagParsing; i++ {
		word := normalizeOptionDashes(args[i])
		if word == "" {
			if sub := findSubcommand(cmd, dashesToHyphens(args[i])); sub != nil {
				cmd, args[i] = sub, dashesToHyphens(args[i])
			} else if isWrapper(cmd) || args[i] == cobra.ShellCompRequestCmd {
				break
			}
			continue
		}
		args[i] = word
		if word == "--" {
			break
		}
		name, value, joined := strings.Cut(word, "=")
		if strings.HasPrefix(name, "--") && strings.ContainsRune(name, '\u00a0') {
			return nil, fmt.Errorf("%q has a no-break space, at which the shell does not split words: type a plain space there", word)
		}
		if err := checkSingleDash(cmd, name); err != nil {
			return nil, err
		}
		if !joined && takesValue(cmd, name) && i+1 < len(args) {
			i++
			value = args[i]
		}
		if err := checkQuotes(name, value, args[i+1:]); err != nil {
			return nil, err
		}
	}
	return args, nil
}

// normalizeOptionDashes returns an option with its hyphens, or nothing if arg is no option. One
// long dash stands for two hyphens, except before a single letter.
func normalizeOptionDashes(arg string) string {
	bare := strings.TrimLeftFunc(arg, func(r rune) bool { return r == '-' || usertext.IsDash(r) })
	name, _, _ := strings.Cut(bare, "=")
	switch dashes := arg[:len(arg)-len(bare)]; {
	case dashes == "" || arg == "-":
		return ""
	case dashes == "-" || dashes == "--" && name == "":
		return arg
	case len(name) == 1 && utf8.RuneCountInString(dashes) == 1:
		return "-" + bare
	case strings.HasPrefix(dashes, "---"):
		return arg
	}
	return "--" + dashesToHyphens(name) + bare[len(name):]
}

func dashesToHyphens(word string) string {
	return strings.Map(func(r rune) rune {
		if usertext.IsDash(r) {
			return '-'
		}
		return r
	}, word)
}

func findSubcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, sub := range cmd.Commands() {
		if sub.Name() == name || sub.HasAlias(name) {
			return sub
		}
	}
	return nil
}

// takesValue reports whether the next argument is the value of an option. Like cobra, it assumes
// so for one that is not known yet, because it may belong to a subcommand.
func takesValue(cmd *cobra.Command, option string) bool {
	name, long := strings.CutPrefix(option, "--")
	if long {
		f := lookupFlag(cmd, func(set *pflag.FlagSet) *pflag.Flag { return set.Lookup(name) })
		return f == nil || f.NoOptDefVal == ""
	}
	for i := 1; i < len(option); i++ { // -vo json
		f := lookupFlag(cmd, func(set *pflag.FlagSet) *pflag.Flag { return set.ShorthandLookup(option[i : i+1]) })
		if f == nil || f.NoOptDefVal == "" {
			return i == len(option)-1
		}
	}
	return false
}

func lookupFlag(cmd *cobra.Command, in func(*pflag.FlagSet) *pflag.Flag) *pflag.Flag {
	f := in(cmd.Flags())
	for ; f == nil && cmd != nil; cmd = cmd.Parent() {
		f = in(cmd.PersistentFlags())
	}
	return f
}

// checkSingleDash rejects a long flag with one dash. The parser would read -confine as -c onfine.
func checkSingleDash(cmd *cobra.Command, option string) error {
	name := strings.TrimPrefix(option, "-")
	f := lookupFlag(cmd, func(set *pflag.FlagSet) *pflag.Flag { return set.Lookup(name) })
	if f == nil || len(name) == 1 {
		return nil
	}
	return fmt.Errorf("%s needs two dashes: write --%s", option, name)
}

// checkQuotes refuses a value that begins with a typographic quote which a later argument closes.
func checkQuotes(option, value string, later []string) error {
	first, size := utf8.DecodeRuneInString(value)
	closers := usertext.Closers(first)
	if first < utf8.RuneSelf || closers == "" || strings.ContainsAny(value[size:], closers) {
		return nil
	}
	for i, word := range later {
		if word == "--" { // the rest belongs to a wrapped command
			break
		}
		if last, _ := utf8.DecodeLastRuneInString(word); strings.ContainsRune(closers, last) {
			return fmt.Errorf(`%s %s %s: the shell has split these words, because their quotes are typographic: type " in their place`,
				option, value, strings.Join(later[:i+1], " "))
		}
	}
	return nil
}
