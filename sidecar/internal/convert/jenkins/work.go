package jenkins

import (
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

var (
	// plainBlocks run their body once, and do no work that needs a lock.
	plainBlocks = []string{"stages", "stage", "steps", "script", "node", "dir", "withEnv", "withCredentials", "sshagent", "timestamps", "ansiColor"}
	// harmlessSteps need no lock. A milestone gets its own note.
	harmlessSteps = []string{"echo", "println", "milestone", "agent", "options", "environment", "tools", "when", "parameters", "triggers"}
	// textSteps take only text, so a call in their arguments is work. Other steps take settings that look like calls.
	textSteps = []string{"sh", "echo", "println", "withEnv", "dir"}
	// interpolatedCall matches a call in an expression of a string.
	interpolatedCall = regexp.MustCompile(`\$\{[^}]*(\(|\bsh\s)`)
)

// addWork adds the statements of a body to w.
func addWork(w *plan.Work, body []token) {
	for i := 0; i < len(body); {
		if body[i].kind == newline || body[i].hasSource(";") {
			i++
			continue
		}
		c, ok := parseCallAt(body, i)
		name := body[i].source
		if ok && name == "node" {
			addAgent(w, c.arguments)
		} else if ok && name == "agent" {
			addAgent(w, c.body)
		}
		if ok && slices.Contains(textSteps, name) && hasCall(c.arguments) {
			w.Unwrapped = append(w.Unwrapped, "a call in the arguments of "+name)
		}
		switch {
		case ok && name == "sh":
			w.Commands = append(w.Commands, readScript(c))
		case ok && c.hasBody && slices.Contains(plainBlocks, name):
			addWork(w, c.body)
		case ok && slices.Contains(harmlessSteps, name) && countStepCalls(c.arguments, "sh")+countStepCalls(c.body, "sh") == 0 && !containsToken(c.body, hasInterpolatedCall):
		default:
			c.length = statementLength(body[i:])
			w.Unwrapped = append(w.Unwrapped, expression(body[i:i+c.length]).summary())
		}
		i += c.length
	}
}

// containsToken reports whether a token at any depth matches.
func containsToken(tokens []token, matches func(token) bool) bool {
	return slices.ContainsFunc(tokens, func(t token) bool { return matches(t) || containsToken(t.inner, matches) })
}

func hasInterpolatedCall(t token) bool {
	return len(t.pieces) > 1 && interpolatedCall.MatchString(t.source)
}

func hasCall(tokens []token) bool {
	return containsToken(tokens, func(t token) bool { return t.opensWith('(') || hasInterpolatedCall(t) })
}

func readsVariables(tokens []token) bool {
	return containsToken(tokens, func(t token) bool {
		return len(t.pieces) > 1 || slices.ContainsFunc([]string{"env", "NODE_NAME", "STAGE_NAME", "WORKSPACE"}, t.hasSource)
	})
}

// readScript returns the script of a shell step without its expressions.
func readScript(c call) string {
	if script := parseNamedArguments(c.arguments, "script")["script"]; script.isString() {
		return strings.Join(script[0].pieces, "")
	}
	return ""
}

// statementLength returns the number of tokens up to the end of the statement, at least one.
func statementLength(tokens []token) int {
	n := 1
	for n < len(tokens) && !tokens[n].hasSource(";") && (tokens[n].kind != newline || tokens[n-1].hasSource(",")) {
		n++
	}
	return n
}

// summary returns the start of a statement without its strings and brackets, which can have secrets.
func (e expression) summary() string {
	end := slices.IndexFunc(e, func(t token) bool { return t.kind != word && !t.hasSource(".") })
	if end < 0 {
		end = len(e)
	}
	if end == 0 {
		return "an expression"
	}
	return e[:end].sourceText()
}

// noteOverriddenVariables adds a note for each assignment to a variable that the lines read.
func noteOverriddenVariables(p *plan.Plan, tokens []token) {
	for i, t := range tokens {
		assigned := i+2 < len(tokens) && tokens[i+1].hasSource("=") && !tokens[i+2].hasSource("=") && !tokens[i+2].hasSource("~")
		if assigned && slices.Contains([]string{"JOB_NAME", "STAGE_NAME", "BUILD_TAG"}, t.source) {
			p.Notef(t.at, "the file sets %s, and lines can need the value that Jenkins gives it; rename the variable", t.source)
		}
		noteOverriddenVariables(p, t.inner)
	}
}
