package jenkins

import (
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// call is a step: name(arguments) { body }, with or without the brackets.
type call struct {
	name      token
	arguments []token
	body      []token
	hasBody   bool // it has a body
	length    int  // the number of its tokens
}

// parseCallAt returns the call whose name is tokens[i], and whether there is one.
func parseCallAt(tokens []token, i int) (call, bool) {
	c, rest := call{name: tokens[i]}, tokens[i+1:]
	if c.name.kind != word || len(rest) == 0 || !canBeStep(tokens[:i]) {
		return c, false
	}
	switch next := rest[0]; {
	case next.opensWith('('):
		c.arguments, rest = next.inner, rest[1:]
		for len(rest) > 0 && rest[0].kind == newline {
			rest = rest[1:]
		}
	case next.kind == word || next.kind == text:
		n := 1
		for n < min(len(rest), maxBareArguments) && !rest[n].hasSource(";") && !rest[n].opensWith('{') && (rest[n].kind != newline || rest[n-1].hasSource(",")) {
			n++
		}
		c.arguments, rest = rest[:n], rest[n:]
	case !next.opensWith('{'):
		return c, false
	}
	if len(rest) > 0 && rest[0].opensWith('{') {
		c.body = rest[0].inner
		c.hasBody = true
		rest = rest[1:]
	}
	c.length = len(tokens) - i - len(rest)
	return c, true
}

// maxBareArguments limits the tokens of arguments without brackets.
const maxBareArguments = 200

// canBeStep reports whether a name after these tokens can call a step. It cannot if it is being
// defined, or belongs to another object than the script.
func canBeStep(before []token) bool {
	n := len(before)
	switch {
	case n == 0:
		return true
	case before[n-1].hasSource("."):
		return n > 1 && slices.Contains([]string{"script", "steps", "this", "pipeline", "context", "ctx"}, before[n-2].source)
	}
	return before[n-1].kind != word || before[n-1].hasSource("return") || before[n-1].hasSource("else")
}

// expression is the tokens of one argument.
type expression []token

// splitTokens cuts tokens at a separator, and drops line ends and empty parts.
func splitTokens(tokens []token, separator string) []expression {
	out := []expression{nil}
	for _, t := range tokens {
		if t.hasSource(separator) {
			out = append(out, nil)
		} else if t.kind != newline {
			out[len(out)-1] = append(out[len(out)-1], t)
		}
	}
	return slices.DeleteFunc(out, func(e expression) bool { return len(e) == 0 })
}

// parseNamedArguments returns arguments by name. An unnamed first argument is stored under the
// parameter first, and other unnamed ones under "". Null arguments are omitted.
func parseNamedArguments(tokens []token, first string) map[string]expression {
	all := splitTokens(tokens, ",")
	if len(all) == 1 && len(all[0]) == 1 && all[0][0].opensWith('[') {
		all = splitTokens(all[0][0].inner, ",")
	}
	out := map[string]expression{}
	for i, e := range all {
		name := ""
		if len(e) > 2 && e[1].hasSource(":") {
			name, e = strings.Trim(e[0].source, `'"`), e[2:]
		} else if i == 0 && !e[0].opensWith('[') {
			name = first
		}
		if e.sourceText() != "null" && !e[0].opensWith('{') {
			out[name] = e
		}
	}
	return out
}

// sourceText returns the expression without comments.
func (e expression) sourceText() string {
	var b strings.Builder
	for i, t := range e {
		if i > 0 && (t.afterSpace || t.at.Line != e[i-1].at.Line) {
			b.WriteByte(' ')
		}
		b.WriteString(t.source)
	}
	return b.String()
}

// parseInt returns the value of a whole number, with or without quotes.
func (e expression) parseInt() (int, bool) {
	n, err := strconv.Atoi(strings.Trim(e.sourceText(), `'"`))
	return n, err == nil
}

// toPlanValue converts the expression to a name. In a concatenation that begins with a string, the
// strings are literal. Anything else is one expression.
func (e expression) toPlanValue() plan.Value {
	v := plan.Value{Source: e.sourceText(), Pieces: []string{"", ""}}
	terms := splitTokens(e, "+")
	operator := func(t token) bool { return t.kind == symbol && !t.hasSource("+") && !t.hasSource(".") }
	if slices.ContainsFunc(e, operator) || len(terms) == 0 || !terms[0].isString() {
		return v
	}
	v.Pieces = []string{""}
	for _, term := range terms {
		pieces := []string{"", ""}
		if term.isString() {
			pieces = term[0].pieces
		}
		v.Pieces[len(v.Pieces)-1] += pieces[0]
		v.Pieces = append(v.Pieces, pieces[1:]...)
	}
	return v
}

func (e expression) isString() bool { return len(e) == 1 && e[0].kind == text }

// countStepCalls returns how often steps with one of the names are called, at any depth.
func countStepCalls(tokens []token, names ...string) (n int) {
	for i, t := range tokens {
		if t.kind == word && slices.Contains(names, t.source) {
			if _, ok := parseCallAt(tokens, i); ok {
				n++
			}
		}
		n += countStepCalls(t.inner, names...)
	}
	return n
}
