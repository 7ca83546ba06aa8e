package plan

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// maxListedNames limits the steps or keys that one note lists.
const maxListedNames = 4

// Work is what a job does while its system holds the lock. A reader puts everything that it does not
// know to be harmless into Unwrapped or Unknown.
type Work struct {
	Commands  []string // the texts of its shell steps
	Unwrapped []string // its other steps
	Unknown   []string // settings that can add work, or change where or whether a step runs
	Runners   []string // the labels that choose its machine

	UnwrappedAdvice string // how its system can fence those other steps; may be empty

	InContainer bool // its commands run in a container
	Deploys     bool // it names an environment of its system, and changes that
}

var (
	templateExpression = regexp.MustCompile(`\$\{\{.*?\}\}`)
	// inertText has no effect on where a command ends: comments, escaped characters and quoted text.
	inertText = regexp.MustCompile(`(?m)(?:^|[ \t])#.*$|(?s:\\.|'[^']*'|"(?:[^"\\]|\\.)*")`)
	// shellSyntax is what the shell of the step would evaluate outside `forgeyard run`.
	shellSyntax  = regexp.MustCompile("[\n;&|<>(`]" + `|^(\w+=|(cd|export|source|eval|exec|time|command|set|unset|trap|umask|ulimit|pushd|\.|!)\s)`)
	otherSystems = regexp.MustCompile(`(?i)\b(windows|win\d*|macos|mac|osx|darwin)\b`)
)

// differences says why one line does not hold the scope for all of the work. Each text follows the
// title of the job.
func (w Work) differences() []string {
	var out []string
	addf := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	switch {
	case len(w.Unwrapped) > 0:
		advice := cmp.Or(w.UnwrappedAdvice, "use `forgeyard acquire`, which gives it only a lock and no fence")
		addf("has work that no line can wrap, so it runs without the scope: %s; replace it by a command, or %s", listNames(w.Unwrapped), advice)
	case len(w.Commands) == 0:
		addf("has no command that a line could wrap")
	}
	switch {
	case len(w.Commands) > 1:
		addf("has %d steps, and its line holds the scope for one command; put the steps that need it into one script", len(w.Commands))
	case len(w.Commands) == 1 && !isOneCommand(w.Commands[0]):
		addf("has a step that can have several commands or shell syntax, and its line holds the scope for one command; put the step into a script")
	}
	if len(w.Unknown) > 0 {
		addf("has settings that are not converted: %s; check that its line runs, and that nothing outside it needs the scope", listNames(w.Unknown))
	}
	if i := slices.IndexFunc(w.Runners, otherSystems.MatchString); i >= 0 {
		addf("runs on %.40q, and its line needs Linux; for a lock there, replace --confine by --via with the ssh destination of a Linux machine",
			w.Runners[i])
	}
	if w.InContainer {
		addf("runs in a container, so its line is only a lock; mount forgeyard and the socket of the sidecar, " +
			"and to fence it, allow user namespaces in the container and add --confine")
	}
	return out
}

// isOneCommand reports whether a script can follow `forgeyard run --` as it is. One that is only an
// expression can be anything.
func isOneCommand(script string) bool {
	text := inertText.ReplaceAllStringFunc(templateExpression.ReplaceAllString(script, "''"), func(found string) string {
		if found[0] == '"' && (strings.Contains(found, "$(") || strings.Contains(found, "`")) {
			return found // double quotes do not stop a command substitution
		}
		return ""
	})
	text = strings.TrimSpace(text)
	return text != "" && !shellSyntax.MatchString(text)
}

func listNames(names []string) string {
	var out []string
	for _, name := range names {
		switch quoted := fmt.Sprintf("%.60q", name); {
		case slices.Contains(out, quoted):
		case len(out) == maxListedNames:
			return strings.Join(out, ", ") + " and more"
		default:
			out = append(out, quoted)
		}
	}
	return strings.Join(out, ", ")
}
