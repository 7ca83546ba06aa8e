package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Word is a flag with its value, or an argument.
type Word struct {
	Flag  *pflag.Flag // nil for an argument
	Value string

	followsDashes bool // "--" has ended the flags before it
}

// Line is a command line in the order in which it was typed. Cobra keeps flags and arguments apart,
// so a rule about their order cannot be written with it.
type Line struct {
	Command *cobra.Command
	Words   []Word
}

// ParseLine splits the arguments as cobra will, and sets no flag. A line that cobra will reject has
// no words.
func ParseLine(root *cobra.Command, args []string) Line {
	c, rest, err := root.Find(args)
	if err != nil || c.DisableFlagParsing {
		return Line{Command: c}
	}
	c.InitDefaultHelpFlag() // it also adds the inherited flags to c.Flags()
	set := pflag.NewFlagSet(c.Name(), pflag.ContinueOnError)
	set.AddFlagSet(c.Flags())
	set.SetInterspersed(!isWrapper(c))

	var words []Word
	added := 0
	addParsedArguments := func() {
		for ; added < set.NArg(); added++ {
			dashes := set.ArgsLenAtDash()
			words = append(words, Word{Value: set.Arg(added), followsDashes: dashes >= 0 && added >= dashes})
		}
	}
	err = set.ParseAll(rest, func(f *pflag.Flag, value string) error {
		addParsedArguments()
		words = append(words, Word{Flag: f, Value: value})
		return nil
	})
	if err != nil {
		return Line{Command: c}
	}
	addParsedArguments()
	return Line{Command: c, Words: words}
}

// Args returns arguments from which cobra reads the command and the words.
func (l Line) Args() []string {
	args := strings.Fields(l.Command.CommandPath())[1:]
	for _, w := range l.Words {
		if w.Flag != nil {
			args = append(args, "--"+w.Flag.Name+"="+w.Value)
		}
	}
	return slices.Concat(args, []string{"--"}, l.listArguments())
}

func (l Line) listArguments() (values []string) {
	for _, w := range l.Words {
		if w.Flag == nil {
			values = append(values, w.Value)
		}
	}
	return values
}

// Reject makes the command fail as it does for an invalid flag. That happens after cobra has set the
// flags, because they can ask for help or choose the form of the failure.
func (l Line) Reject(err error) {
	l.Command.Args = func(c *cobra.Command, _ []string) error { return c.FlagErrorFunc()(c, err) }
}

// CheckBooleanFlags rejects a word that was meant as the value of a boolean flag. Such a flag takes
// its value only after "=", so the word would be an argument, or the command that is run.
func (l Line) CheckBooleanFlags() error {
	for i, w := range l.Words {
		if w.Flag != nil || w.followsDashes {
			continue
		}
		var flag *pflag.Flag
		if i > 0 && l.Words[i-1].isBooleanFlag() {
			flag = l.Words[i-1].Flag
		}
		if isWrapper(l.Command) {
			return checkWrappedCommand(flag, l.listArguments())
		}
		if flag != nil && l.isStrayValue(w.Value) {
			return newStrayValueError(flag, w.Value, "an argument")
		}
	}
	return nil
}

// isStrayValue reports whether an argument after a boolean flag was meant as its value. A node or a
// file can be called "no" or "1", so such a word stays if the command needs it.
func (l Line) isStrayValue(word string) bool {
	takesArguments := strings.Contains(l.Command.Use, " ")
	isNeeded := takesArguments && len(l.listArguments()) == 1
	return isTrueOrFalse(word) || isBooleanWord(word) && !isNeeded
}

// checkWrappedCommand checks a command that no "--" precedes. flag is the boolean flag right before
// it, or nil. A later "--" alone proves nothing, because `git checkout -- file` has one too.
func checkWrappedCommand(flag *pflag.Flag, command []string) error {
	name := command[0]
	hasDashes := slices.Contains(command, "--")
	dropsArguments := isTrueOrFalse(name) && len(command) > 1 // as the programs true and false do
	switch {
	case flag != nil && dropsArguments, flag != nil && hasDashes && isBooleanWord(name):
		return newStrayValueError(flag, name, "the command to run")
	case hasDashes && (dropsArguments || name == ""):
		return fmt.Errorf("%q belongs to no flag, so it would be run instead of the command after --: remove it, or join it to its flag, as in --flag=true", name)
	}
	return nil
}

func newStrayValueError(flag *pflag.Flag, word, takenFor string) error {
	return fmt.Errorf("--%[1]s takes no separate value, so %[2]q would be %[3]s: write --%[1]s=true or --%[1]s=false", flag.Name, word, takenFor)
}

func (w Word) isBooleanFlag() bool { return w.Flag != nil && w.Flag.Value.Type() == "bool" }

func isWrapper(c *cobra.Command) bool { return c.Annotations[WrapperAnnotation] != "" }

func isTrueOrFalse(word string) bool {
	return strings.EqualFold(word, "true") || strings.EqualFold(word, "false")
}

// isBooleanWord reports whether a CI template can write the word for a boolean input. One that is not
// set becomes the empty word.
func isBooleanWord(word string) bool {
	others := []string{"", "1", "0", "t", "f", "y", "n", "yes", "no", "on", "off"}
	return isTrueOrFalse(word) || slices.Contains(others, strings.ToLower(word))
}
