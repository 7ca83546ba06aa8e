package plan

import "strings"

// MaxName limits a name that ends up in a rule or a command line, in bytes.
const MaxName = 2000

// Value is one part of a name. It may have expressions that the system evaluates for each run.
type Value struct {
	// Pieces are the literal texts before, between and after the expressions.
	Pieces []string
	// Word is a shell word that gives the value in a job. If it is empty, a variable is set to Source.
	Word string
	// Source is the value in the syntax of the system.
	Source string
}

// Literal returns a value without expressions.
func Literal(text string) Value { return Value{Pieces: []string{text}, Source: text} }

// Variable returns the value of a variable that the system gives to every job.
func Variable(name string) Value { return Value{Pieces: []string{"", ""}, Word: `"$` + name + `"`} }

// SplitAtExpressions returns the value of a text with expressions. next returns the length of the expression at
// the start of its argument, or 0 if none starts there.
func SplitAtExpressions(text string, next func(rest string) int) Value {
	v, start := Value{Source: text}, 0
	for i := 0; i < len(text); {
		n := next(text[i:])
		if n == 0 {
			i++
			continue
		}
		v.Pieces = append(v.Pieces, text[start:i])
		i += n
		start = i
	}
	v.Pieces = append(v.Pieces, text[start:])
	return v
}

// IsLiteral reports whether the value has no expressions.
func (v Value) IsLiteral() bool { return len(v.Pieces) == 1 }

// IsWordByte reports whether c can be part of the name of a variable.
func IsWordByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_'
}

// WordLength returns the length of the name of a variable at the start of text.
func WordLength(text string) int {
	n := 0
	for n < len(text) && IsWordByte(text[n]) {
		n++
	}
	return n
}

// TemplateLength returns the length of the ${{ expression }} of GitHub or Azure at the start of text,
// or 0. Braces between single quotes do not end it. Without an end it takes the rest of the text.
func TemplateLength(text string) int {
	if !strings.HasPrefix(text, "${{") {
		return 0
	}
	quoted := false
	for i := len("${{"); i < len(text); i++ {
		if text[i] == '\'' {
			quoted = !quoted
		}
		if !quoted && strings.HasPrefix(text[i:], "}}") {
			return i + len("}}")
		}
	}
	return len(text)
}

// EnclosedLength returns the length of what begins with open at the start of text and ends with the next
// end, or 0.
func EnclosedLength(text, open, end string) int {
	if rest, ok := strings.CutPrefix(text, open); ok {
		if n := strings.Index(rest[:min(len(rest), MaxName)], end); n >= 0 {
			return len(open) + n + len(end)
		}
	}
	return 0
}
