package jenkins

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// maxDepth limits brackets and strings within each other.
const maxDepth = 100

type tokenKind int

const (
	word    tokenKind = iota + 1 // a name or a number
	symbol                       // any other character
	text                         // a string
	bracket                      // (...), [...] or {...}
	newline
)

// token is a piece of Groovy. Comments give none.
type token struct {
	kind       tokenKind
	source     string
	at         plan.Position
	afterSpace bool     // white space precedes it
	pieces     []string // of a string: the literal texts around its expressions
	inner      []token  // of a bracket
}

func (t token) hasSource(source string) bool { return t.kind != text && t.source == source }

func (t token) opensWith(c byte) bool { return t.kind == bracket && t.source[0] == c }

// lexer splits a file into tokens.
type lexer struct {
	src   string
	pos   int
	at    plan.Position
	depth int
}

func tokenizeGroovy(f plan.File) ([]token, error) {
	l := &lexer{src: string(f.Text), at: plan.Position{File: f.Name, Line: 1}}
	if strings.HasPrefix(l.src, "#!") {
		l.skipLine()
	}
	return l.readTokensUntil(0)
}

func (l *lexer) remainingInput() string { return l.src[l.pos:] }

func (l *lexer) skipBytes(n int) {
	n = min(n, len(l.remainingInput()))
	l.at.Line += strings.Count(l.remainingInput()[:n], "\n")
	l.pos += n
}

func (l *lexer) skipLine() {
	line, _, _ := strings.Cut(l.remainingInput(), "\n")
	l.skipBytes(len(line))
}

// readTokensUntil returns the tokens up to the closing bracket, or up to the end of the file if end is 0.
func (l *lexer) readTokensUntil(end byte) ([]token, error) {
	opened := l.at
	l.depth++
	if l.depth > maxDepth {
		return nil, opened.Errorf("brackets and strings are nested more than %d deep", maxDepth)
	}
	defer func() { l.depth-- }()
	var out []token
	for {
		before := l.pos
		l.skipSpace()
		switch {
		case l.remainingInput() == "" && end == 0:
			return out, nil
		case l.remainingInput() == "":
			return nil, opened.Errorf("the bracket that opens here has no %c", end)
		case end != 0 && l.remainingInput()[0] == end:
			l.skipBytes(1)
			return out, nil
		}
		start, t := l.pos, token{at: l.at, afterSpace: l.pos > before}
		if err := l.readToken(&t, out); err != nil {
			return nil, err
		}
		t.source = l.src[start:l.pos]
		out = append(out, t)
	}
}

func (l *lexer) skipSpace() {
	for rest := l.remainingInput(); rest != ""; rest = l.remainingInput() {
		switch {
		case rest[0] == ' ' || rest[0] == '\t':
			l.skipBytes(1)
		case strings.HasPrefix(rest, "\\\n"):
			l.skipBytes(2)
		case strings.HasPrefix(rest, "//"):
			l.skipLine()
		case strings.HasPrefix(rest, "/*"):
			comment, _, _ := strings.Cut(rest[2:], "*/")
			l.skipBytes(len(comment) + 4)
		default:
			return
		}
	}
}

// readToken reads one token into t.
func (l *lexer) readToken(t *token, before []token) (err error) {
	rest := l.remainingInput()
	if quote := openingQuote(rest, before); quote != "" {
		t.kind = text
		t.pieces, err = l.readString(quote)
		return err
	}
	switch c := rest[0]; {
	case c == '(' || c == '[' || c == '{':
		l.skipBytes(1)
		t.kind = bracket
		t.inner, err = l.readTokensUntil(")]}"[strings.IndexByte("([{", c)])
	case c == ')' || c == ']' || c == '}':
		err = l.at.Errorf("%c closes no bracket", c)
	case strings.HasPrefix(rest, "```"):
		err = l.at.Errorf("the line has the ``` of a Markdown page: remove it")
	case c == '\n':
		t.kind = newline
		l.skipBytes(1)
	case plan.IsWordByte(c):
		t.kind = word
		l.skipBytes(plan.WordLength(rest))
	default:
		t.kind = symbol
		l.skipBytes(1)
	}
	return err
}

// openingQuote returns the quote that opens a string at the start of rest, or "". A slash opens one only
// where no value precedes it.
func openingQuote(rest string, before []token) string {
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
	if last.kind == newline || last.kind == symbol && !last.hasSource("+") || last.hasSource("+") && !endsWithIncrement(before) || slices.Contains([]string{"return", "case"}, last.source) {
		return "/"
	}
	return ""
}

// endsWithIncrement reports whether the tokens end with ++.
func endsWithIncrement(tokens []token) bool {
	return len(tokens) > 1 && tokens[len(tokens)-2].hasSource("+")
}
