package conffile

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// normalizeTypography replaces the spaces, dashes and quotes that a word processor or a web page has put in
// the place of those of YAML. The inside of a value stays as it is.
func normalizeTypography(text string) string {
	s := typographyNormalizer{rest: text}
	for s.rest != "" {
		s.normalizeNextToken()
	}
	return s.out.String()
}

// typographyNormalizer copies YAML from rest to out. It knows just enough of the syntax to tell the inside
// of a value from what is between values.
type typographyNormalizer struct {
	rest  string
	out   strings.Builder
	depth int // of [ and {
}

// blank is a space of any width within a line.
const blank = `[\t\p{Zs}\x{200b}\x{2060}\x{feff}]`

var (
	blanks    = lazyregexp.New(`^` + blank + `+`)
	indicator = lazyregexp.New(`(?m)\A(?:[-?:\x{2010}-\x{2015}\x{2212}]|[&!][!-~]*)(?:` + blank + `|$)`)
	verbatim  = lazyregexp.New(`(?s)^(?:#[^\n]*|"(?:[^"\\]|\\.)*"|'(?:[^']|'')*')`)
	plainEnd  = lazyregexp.New(`(?m)` + blank + `*(?:$|:(?:` + blank + `|$))|` + blank + `+#`)
	nextLine  = lazyregexp.New(`^(?: *\n)+( +)([^#\s\p{Zs}\x{200b}\x{2060}\x{feff}])`)
	flowEnd   = lazyregexp.New(`(?m)` + blank + `*(?:$|:(?:` + blank + `|$)|[,\]}])|` + blank + `+#`)
)

// replaceNext writes a text in the place of the next n bytes.
func (s *typographyNormalizer) replaceNext(n int, with string) {
	s.out.WriteString(with)
	s.rest = s.rest[n:]
}

func (s *typographyNormalizer) copyNext(n int) { s.replaceNext(n, s.rest[:n]) }

// normalizeNextToken copies what begins between two values.
func (s *typographyNormalizer) normalizeNextToken() {
	first, size := utf8.DecodeRuneInString(s.rest)
	if spaces := blanks().FindString(s.rest); spaces != "" {
		s.replaceNext(len(spaces), strings.Map(toASCIIBlank, spaces))
	} else if same := verbatim().FindString(s.rest); same != "" {
		s.copyNext(len(same))
	} else if sign := indicator().FindString(s.rest); sign != "" && usertext.IsDash(first) {
		s.normalizeListDash(size)
	} else if sign != "" {
		s.copyNext(len(strings.TrimRightFunc(sign, usertext.IsBlank)))
	} else {
		s.normalizeValueStart(first, size)
	}
}

func toASCIIBlank(r rune) rune {
	switch r {
	case '\t':
		return r
	case '\u200b', '\u2060', '\ufeff':
		return -1
	}
	return ' '
}

// normalizeListDash replaces a dash that begins an element of a list. After a key it is a value.
func (s *typographyNormalizer) normalizeListDash(size int) {
	if strings.Trim(s.currentOutputLine(), " \t-") == "" {
		s.replaceNext(size, "-")
	} else {
		s.copyNext(s.plainScalarLength())
	}
}

// currentOutputLine returns what is written of the present line.
func (s *typographyNormalizer) currentOutputLine() string {
	written := s.out.String()
	return written[strings.LastIndex(written, "\n")+1:]
}

func (s *typographyNormalizer) normalizeValueStart(first rune, size int) {
	switch {
	case first == '[' || first == '{':
		s.depth++
		s.copyNext(size)
	case s.depth > 0 && (first == ']' || first == '}'):
		s.depth--
		s.copyNext(size)
	case first == '\n' || s.depth > 0 && (first == ',' || first == ':'):
		s.copyNext(size)
	case first == '|' || first == '>':
		s.copyBlockScalar()
	case first >= utf8.RuneSelf && usertext.Closers(first) != "":
		s.normalizeQuotes(size, usertext.Closers(first))
	default:
		s.copyPlainScalar()
	}
}

// copyPlainScalar copies a key or a value without quotes. A value continues in the lines below that are
// indented more than its key, and a dash or a quote at their start is a part of it.
func (s *typographyNormalizer) copyPlainScalar() {
	n, parent := s.plainScalarLength(), -1
	if s.depth == 0 && nextLine().MatchString(s.rest[n:]) {
		parent = s.parentColumn()
	}
	for s.copyNext(n); parent >= 0; {
		next := nextLine().FindStringSubmatch(s.rest)
		if next == nil || len(next[1]) <= parent {
			return
		}
		s.copyNext(len(next[0]) - len(next[2]))
		s.copyNext(s.plainScalarLength())
	}
}

// parentColumn returns the column of the key or the dash to which the next value belongs. For a value on a
// line of its own, it is the column before that value.
func (s *typographyNormalizer) parentColumn() int {
	line := s.currentOutputLine()
	if strings.Trim(line, " \t-") != "" {
		return len(line) - len(strings.TrimLeft(line, " \t-"))
	}
	if dash := strings.LastIndex(line, "-"); dash >= 0 {
		return dash
	}
	return len(line) - 1
}

// plainScalarEndPattern matches what ends a value without quotes.
func (s *typographyNormalizer) plainScalarEndPattern() *regexp.Regexp {
	if s.depth > 0 {
		return flowEnd()
	}
	return plainEnd()
}

// plainScalarLength returns the length of a value without quotes, at least one character.
func (s *typographyNormalizer) plainScalarLength() int {
	_, size := utf8.DecodeRuneInString(s.rest)
	return size + s.plainScalarEndPattern().FindStringIndex(s.rest[size:])[0]
}

// normalizeQuotes puts straight quotes around a value that has typographic ones around all of it.
func (s *typographyNormalizer) normalizeQuotes(size int, closers string) {
	line, _, _ := strings.Cut(s.rest[size:], "\n")
	at := strings.IndexAny(line, closers)
	if at >= 0 {
		_, closer := utf8.DecodeRuneInString(line[at:])
		if s.plainScalarEndPattern().FindStringIndex(line[at+closer:])[0] == 0 {
			s.replaceNext(size+at+closer, "'"+strings.ReplaceAll(line[:at], "'", "''")+"'")
			return
		}
	}
	s.copyNext(s.plainScalarLength())
}

// copyBlockScalar copies a block scalar. Only the blanks that indent its lines are replaced.
func (s *typographyNormalizer) copyBlockScalar() {
	parent := len(s.currentOutputLine()) - len(strings.TrimLeft(s.currentOutputLine(), " \t-"))
	if strings.Trim(s.currentOutputLine(), " \t-") == "" { // the element of a list may begin in the column after its dash
		parent = strings.LastIndex(s.currentOutputLine(), "-")
	}
	header, _, _ := strings.Cut(s.rest, "\n")
	s.replaceNext(len(header), strings.Map(func(r rune) rune {
		if usertext.IsBlank(r) {
			return toASCIIBlank(r)
		}
		return r
	}, header))
	for s.rest != "" {
		line, _, _ := strings.Cut(s.rest[1:], "\n")
		indent := blanks().FindString(line)
		if utf8.RuneCountInString(indent) <= parent && indent != line {
			return
		}
		s.replaceNext(1+len(line), "\n"+strings.Map(toASCIIBlank, indent)+line[len(indent):])
	}
}
