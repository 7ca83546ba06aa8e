package jenkins

import (
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/plan"
)

// quoted reads a string, and returns the literal texts around its expressions.
func (l *lexer) quoted(quote string) ([]string, error) {
	opened, end := l.at, strings.Replace(quote, "$/", "/$", 1)
	l.skip(len(quote))
	var pieces []string
	var piece strings.Builder
	for rest := l.rest(); !strings.HasPrefix(rest, end); rest = l.rest() {
		if rest == "" || rest[0] == '\n' && (quote == "'" || quote == `"`) {
			return nil, opened.Errorf("the string that begins here has no %s at its end", end)
		}
		if literal, n := escape(rest, quote); n > 0 {
			piece.WriteString(literal)
			l.skip(n)
			continue
		}
		found, err := l.expression(quote)
		if err != nil {
			return nil, err
		}
		if found {
			pieces = append(pieces, piece.String())
			piece.Reset()
			continue
		}
		piece.WriteByte(rest[0])
		l.skip(1)
	}
	l.skip(len(end))
	return append(pieces, piece.String()), nil
}

// escape returns the meaning and the length of the escape at the start of rest, or 0.
func escape(rest, quote string) (string, int) {
	switch {
	case len(rest) < 2:
		return "", 0
	case quote == "/" && rest[:2] == `\/`, quote == "$/" && (rest[:2] == "$$" || rest[:2] == "$/"):
		return rest[1:2], 2
	case quote == "/" || quote == "$/" || rest[0] != '\\':
		return "", 0
	case rest[1] == '\n':
		return "", 2
	}
	if r, _, tail, err := strconv.UnquoteChar(rest, 0); err == nil {
		return string(r), len(rest) - len(tail)
	}
	return rest[1:2], 2
}

// expression skips a ${...} or a $name.property, and reports whether there was one.
func (l *lexer) expression(quote string) (bool, error) {
	rest := l.rest()
	if quote[0] == '\'' || rest[0] != '$' {
		return false, nil
	}
	if strings.HasPrefix(rest, "${") {
		l.skip(2)
		_, err := l.until('}')
		return true, err
	}
	n := 0
	for n < len(rest) && (n == 0 || rest[n] == '.') && nameLength(rest[n+1:]) > 0 {
		n += 1 + nameLength(rest[n+1:])
	}
	l.skip(n)
	return n > 0, nil
}

// nameLength returns the length of the name at the start of rest.
func nameLength(rest string) int {
	if rest == "" || rest[0] >= '0' && rest[0] <= '9' {
		return 0
	}
	return plan.WordLength(rest)
}
