package jenkins

import (
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// readString reads a string, and returns the literal texts around its expressions.
func (l *lexer) readString(quote string) ([]string, error) {
	opened, end := l.at, strings.Replace(quote, "$/", "/$", 1)
	l.skipBytes(len(quote))
	var pieces []string
	var piece strings.Builder
	for rest := l.remainingInput(); !strings.HasPrefix(rest, end); rest = l.remainingInput() {
		if rest == "" || rest[0] == '\n' && (quote == "'" || quote == `"`) {
			return nil, opened.Errorf("the string that begins here has no %s at its end", end)
		}
		if literal, n := parseEscape(rest, quote); n > 0 {
			piece.WriteString(literal)
			l.skipBytes(n)
			continue
		}
		found, err := l.skipInterpolation(quote)
		if err != nil {
			return nil, err
		}
		if found {
			pieces = append(pieces, piece.String())
			piece.Reset()
			continue
		}
		piece.WriteByte(rest[0])
		l.skipBytes(1)
	}
	l.skipBytes(len(end))
	return append(pieces, piece.String()), nil
}

// parseEscape returns the meaning and the length of the escape at the start of rest, or 0.
func parseEscape(rest, quote string) (string, int) {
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

// skipInterpolation skips a ${...} or a $name.property, and reports whether there was one.
func (l *lexer) skipInterpolation(quote string) (bool, error) {
	rest := l.remainingInput()
	if quote[0] == '\'' || rest[0] != '$' {
		return false, nil
	}
	if strings.HasPrefix(rest, "${") {
		l.skipBytes(2)
		_, err := l.readTokensUntil('}')
		return true, err
	}
	n := 0
	for n < len(rest) && (n == 0 || rest[n] == '.') && identifierLength(rest[n+1:]) > 0 {
		n += 1 + identifierLength(rest[n+1:])
	}
	l.skipBytes(n)
	return n > 0, nil
}

// identifierLength returns the length of the name at the start of rest.
func identifierLength(rest string) int {
	if rest == "" || rest[0] >= '0' && rest[0] <= '9' {
		return 0
	}
	return plan.WordLength(rest)
}
