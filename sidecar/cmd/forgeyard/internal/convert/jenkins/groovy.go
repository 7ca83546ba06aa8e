package jenkins

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/plan"
)

// maxDepth limits brackets and strings within each other.
const maxDepth = 100

type kind int

const (
	word    kind = iota + 1 // a name or a number
	symbol                  // any other character
	text                    // a string
	bracket                 // (...), [...] or {...}
	newline
)

// token is a piece of Groovy. Comments give none.
type token struct {
	kind   kind
	source string
	at     plan.Place
	spaced bool     // white space stands before it
	pieces []string // of a string: the literal texts around its expressions
	inner  []token  // of a bracket
}

func (t token) is(source string) bool { return t.kind != text && t.source == source }

func (t token) opens(c byte) bool { return t.kind == bracket && t.source[0] == c }

// lexer splits a file into tokens.
type lexer struct {
	src   string
	pos   int
	at    plan.Place
	depth int
}

func lex(f plan.File) ([]token, error) {
	l := &lexer{src: string(f.Text), at: plan.Place{File: f.Name, Line: 1}}
	if strings.HasPrefix(l.src, "#!") {
		l.skipLine()
	}
	return l.until(0)
}

func (l *lexer) rest() string { return l.src[l.pos:] }

func (l *lexer) skip(n int) {
	n = min(n, len(l.rest()))
	l.at.Line += strings.Count(l.rest()[:n], "\n")
	l.pos += n
}

func (l *lexer) skipLine() {
	line, _, _ := strings.Cut(l.rest(), "\n")
	l.skip(len(line))
}

// until returns the tokens up to the closing bracket, or up to the end of the file if end is 0.
func (l *lexer) until(end byte) ([]token, error) {
	opened := l.at
	if l.depth++; l.depth > maxDepth {
		return nil, opened.Errorf("brackets and strings are nested more than %d deep", maxDepth)
	}
	defer func() { l.depth-- }()
	var out []token
	for {
		before := l.pos
		l.skipSpace()
		switch {
		case l.rest() == "" && end == 0:
			return out, nil
		case l.rest() == "":
			return nil, opened.Errorf("the bracket that opens here has no %c", end)
		case end != 0 && l.rest()[0] == end:
			l.skip(1)
			return out, nil
		}
		start, t := l.pos, token{at: l.at, spaced: l.pos > before}
		if err := l.next(&t, out); err != nil {
			return nil, err
		}
		t.source = l.src[start:l.pos]
		out = append(out, t)
	}
}

func (l *lexer) skipSpace() {
	for rest := l.rest(); rest != ""; rest = l.rest() {
		switch {
		case rest[0] == ' ' || rest[0] == '\t':
			l.skip(1)
		case strings.HasPrefix(rest, "\\\n"):
			l.skip(2)
		case strings.HasPrefix(rest, "//"):
			l.skipLine()
		case strings.HasPrefix(rest, "/*"):
			comment, _, _ := strings.Cut(rest[2:], "*/")
			l.skip(len(comment) + 4)
		default:
			return
		}
	}
}

// next reads one token into t.
func (l *lexer) next(t *token, before []token) (err error) {
	rest := l.rest()
	if quote := opening(rest, before); quote != "" {
		t.kind = text
		t.pieces, err = l.quoted(quote)
		return err
	}
	switch c := rest[0]; {
	case c == '(' || c == '[' || c == '{':
		l.skip(1)
		t.kind = bracket
		t.inner, err = l.until(")]}"[strings.IndexByte("([{", c)])
	case c == ')' || c == ']' || c == '}':
		err = l.at.Errorf("%c closes no bracket", c)
	case c == '\n':
		t.kind = newline
		l.skip(1)
	case plan.IsWordByte(c):
		t.kind = word
		l.skip(plan.WordLength(rest))
	default:
		t.kind = symbol
		l.skip(1)
	}
	return err
}

// opening returns the quote that opens a string at the start of rest, or "". A slash opens one only
// where no value stands before it.
func opening(rest string, before []token) string {
	for _, quote := range []string{"'''", `"""`, "'", `"`, "$/"} {
		if strings.HasPrefix(rest, quote) {
			return quote
		}
	}
	if rest[0] != '/' {
		return ""
	}
	if len(before) == 0 {
		return "/"
	}
	last := before[len(before)-1]
	if last.kind == newline || last.kind == symbol && !last.is("+") || last.is("+") && !doubled(before) || slices.Contains([]string{"return", "case"}, last.source) {
		return "/"
	}
	return ""
}

// doubled reports whether the tokens end with ++.
func doubled(tokens []token) bool { return len(tokens) > 1 && tokens[len(tokens)-2].is("+") }
