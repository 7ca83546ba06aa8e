package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// A command that wraps no other takes its scope both as an argument and as --scope. Its own code reads
// one of the two forms, and ApplyGrammar turns the other into that one.
const (
	scopeFlag = "scope"

	readsScopeFlagAnnotation     = "reads-scope-flag"
	readsScopeArgumentAnnotation = "reads-scope-argument"
)

// AddScopeForms adds the missing form to a command and those below it. A command has a scope if it has
// the flag, or if its usage line begins with a scope or a pattern. "..." there allows several.
func AddScopeForms(c *cobra.Command) {
	switch {
	case c.Annotations[WrapperAnnotation] != "":
	case c.Flags().Lookup(scopeFlag) != nil:
		addScopeArgument(c)
	case hasScopePlaceholder(c):
		addScopeFlag(c)
	}
	for _, sub := range c.Commands() {
		AddScopeForms(sub)
	}
}

func addScopeArgument(c *cobra.Command) {
	addAnnotation(c, readsScopeFlagAnnotation)
	if !hasScopePlaceholder(c) {
		c.Use = strings.Replace(c.Use, c.Name(), c.Name()+" [scope]", 1)
	}
	check := c.Args
	c.Args = func(c *cobra.Command, args []string) error { // gets only the arguments that are no scopes
		err := check(c, args)
		if _, isOwn := errors.AsType[*ExitError](err); err == nil || isOwn {
			return err
		}
		return newNoScopeError(c, args[0])
	}
}

func newNoScopeError(c *cobra.Command, word string) error {
	const scope = "a scope such as acme/environment:prod"
	if c.HasAvailableSubCommands() {
		return fmt.Errorf("argument %q: must be %s, or a subcommand: `%s --help` lists them", word, scope, c.CommandPath())
	}
	return fmt.Errorf("argument %q: must be %s: `%s --help` lists the flags", word, scope, c.CommandPath())
}

func addScopeFlag(c *cobra.Command) {
	addAnnotation(c, readsScopeArgumentAnnotation)
	help := "the `" + firstPlaceholder(c) + "`, instead of the argument"
	if takesSeveralScopes(c) {
		help += "; can be repeated"
	}
	c.Flags().Func(scopeFlag, help, func(value string) error {
		if value == "" { // an unset variable must not select all scopes
			return errors.New("must not be empty")
		}
		return nil
	})
}

// ApplyGrammar returns the arguments for cobra, with each scope in the form that its command reads. If
// the line breaks a rule that all commands share, the command will fail with ExitUsage.
func ApplyGrammar(root *cobra.Command, args []string) []string {
	line := cmdline.ParseLine(root, args)
	if err := line.CheckBooleanFlags(); err != nil {
		line.Reject(err)
		return args
	}
	forms := scopeForms{line.Command}
	if !slices.ContainsFunc(line.Words, forms.isOtherForm) {
		return args
	}
	if !takesSeveralScopes(line.Command) && forms.readsFlag() { // an empty --scope is their default
		line.Words = slices.DeleteFunc(line.Words, isEmptyScopeFlag)
	}
	if err := forms.checkCombination(line.Words); err != nil {
		line.Reject(err)
		return args
	}
	line.Words = forms.convertWords(line.Words)
	return line.Args()
}

// scopeForms tells the two forms of a scope apart, for one command.
type scopeForms struct{ command *cobra.Command }

func (f scopeForms) readsFlag() bool { return f.command.Annotations[readsScopeFlagAnnotation] != "" }

// isOwnForm reports whether a word is a scope as the command reads it.
func (f scopeForms) isOwnForm(w cmdline.Word) bool {
	if f.readsFlag() {
		return isScopeFlag(w)
	}
	return w.Flag == nil
}

// isOtherForm reports whether a word is a scope that must be converted. One that cannot be a scope stays
// as it was typed, so that the error names it that way.
func (f scopeForms) isOtherForm(w cmdline.Word) bool {
	switch {
	case w.Value == "" || !utf8.ValidString(w.Value):
		return false
	case f.readsFlag():
		return w.Flag == nil && looksLikeScope(w.Value)
	}
	return isScopeFlag(w) && f.command.Annotations[readsScopeArgumentAnnotation] != ""
}

func (f scopeForms) isScope(w cmdline.Word) bool { return f.isOwnForm(w) || f.isOtherForm(w) }

// checkCombination rejects an empty scope among several, and two different scopes for a command that
// takes one.
func (f scopeForms) checkCombination(words []cmdline.Word) error {
	if slices.ContainsFunc(words, isEmptyScopeFlag) {
		return errors.New(`--scope "": must not be empty`)
	}
	if takesSeveralScopes(f.command) {
		return nil
	}
	scopes := slices.DeleteFunc(slices.Clone(words), func(w cmdline.Word) bool { return !f.isScope(w) })
	for _, w := range scopes[1:] {
		if !isSameScope(scopes[0], w) {
			return fmt.Errorf("`%s` takes one scope, but got %s and %s: leave one out, or put quotes around a value with spaces",
				f.command.CommandPath(), describeScopeWord(scopes[0]), describeScopeWord(w))
		}
	}
	return nil
}

// convertWords puts each scope into the command's own form. It keeps the order, because flags such as
// --units belong to the scope before them. For the same reason it drops only a direct repetition.
func (f scopeForms) convertWords(words []cmdline.Word) (converted []cmdline.Word) {
	ownFlag := f.command.Flags().Lookup(scopeFlag)
	if !f.readsFlag() {
		ownFlag = nil
	}
	var previous *cmdline.Word
	for _, w := range words {
		if !f.isScope(w) {
			converted = append(converted, w)
			continue
		}
		if previous == nil || !isSameScope(*previous, w) {
			converted = append(converted, cmdline.Word{Flag: ownFlag, Value: w.Value})
		}
		previous = &w
	}
	return converted
}

func isScopeFlag(w cmdline.Word) bool { return w.Flag != nil && w.Flag.Name == scopeFlag }

func isEmptyScopeFlag(w cmdline.Word) bool { return isScopeFlag(w) && w.Value == "" }

func isSameScope(a, b cmdline.Word) bool { return usertext.Word(a.Value) == usertext.Word(b.Value) }

func describeScopeWord(w cmdline.Word) string {
	if w.Flag == nil {
		return fmt.Sprintf("the argument %q", w.Value)
	}
	return fmt.Sprintf("--scope %q", w.Value)
}

// looksLikeScope tells a scope or a pattern from a mistyped subcommand, the path of a program, or the
// rest of a value that the shell has split.
func looksLikeScope(word string) bool {
	_, afterTenant, _ := strings.Cut(word, "/")
	return strings.Contains(afterTenant, ":") || strings.Contains(word, "*")
}

// firstPlaceholder returns what the usage line of a command calls its first argument.
func firstPlaceholder(c *cobra.Command) string {
	_, placeholders, _ := strings.Cut(c.Use, " ")
	first, _, _ := strings.Cut(placeholders, " ")
	return strings.Trim(first, "<>[].")
}

func hasScopePlaceholder(c *cobra.Command) bool {
	return firstPlaceholder(c) == "scope" || firstPlaceholder(c) == "pattern"
}

func takesSeveralScopes(c *cobra.Command) bool { return strings.Contains(c.Use, "...") }
