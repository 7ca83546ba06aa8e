package conffile

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/typed"
)

// straighten replaces the spaces, dashes and quotes that a word processor or a web page has put in
// the place of those of YAML. The inside of a value stays as it is.
func straighten(text string) string {
	s := straightener{rest: text}
	for s.rest != "" {
		s.token()
	}
	return s.out.String()
}

// straightener copies YAML from rest to out. It knows just enough of the syntax to tell the inside
// of a value from what is between values.
type straightener struct {
	rest  string
	out   strings.Builder
	depth int // of [ and {
}

// blank is a space of any width within a line.
const blank = `[\t\p{Zs}\x{200b}\x{2060}\x{feff}]`

var (
	blanks    = regexp.MustCompile(`^` + blank + `+`)
	indicator = regexp.MustCompile(`(?m)\A(?:[-?:\x{2010}-\x{2015}\x{2212}]|[&!][!-~]*)(?:` + blank + `|$)`)
	verbatim  = regexp.MustCompile(`(?s)^(?:#[^\n]*|"(?:[^"\\]|\\.)*"|'(?:[^']|'')*')`)
	plainEnd  = regexp.MustCompile(`(?m)` + blank + `*(?:$|:(?:` + blank + `|$))|` + blank + `+#`)
	nextLine  = regexp.MustCompile(`^(?: *\n)+( +)([^#\s\p{Zs}\x{200b}\x{2060}\x{feff}])`)
	flowEnd   = regexp.MustCompile(`(?m)` + blank + `*(?:$|:(?:` + blank + `|$)|[,\]}])|` + blank + `+#`)
)

// replace writes a text in the place of the next n bytes.
func (s *straightener) replace(n int, with string) {
	s.out.WriteString(with)
	s.rest = s.rest[n:]
}

func (s *straightener) keep(n int) { s.replace(n, s.rest[:n]) }

// token copies what begins between two values.
func (s *straightener) token() {
	first, size := utf8.DecodeRuneInString(s.rest)
	if spaces := blanks.FindString(s.rest); spaces != "" {
		s.replace(len(spaces), strings.Map(plainBlank, spaces))
	} else if same := verbatim.FindString(s.rest); same != "" {
		s.keep(len(same))
	} else if sign := indicator.FindString(s.rest); sign != "" && typed.IsDash(first) {
		s.dash(size)
	} else if sign != "" {
		s.keep(len(strings.TrimRightFunc(sign, typed.IsBlank)))
	} else {
		s.value(first, size)
	}
}

func plainBlank(r rune) rune {
	switch r {
	case '\t':
		return r
	case '\u200b', '\u2060', '\ufeff':
		return -1
	}
	return ' '
}

// dash replaces a dash that begins an element of a list. After a key it is a value.
func (s *straightener) dash(size int) {
	if strings.Trim(s.line(), " \t-") == "" {
		s.replace(size, "-")
	} else {
		s.keep(s.plainLength())
	}
}

// line returns what is written of the present line.
func (s *straightener) line() string {
	written := s.out.String()
	return written[strings.LastIndex(written, "\n")+1:]
}

func (s *straightener) value(first rune, size int) {
	switch {
	case first == '[' || first == '{':
		s.depth++
		s.keep(size)
	case s.depth > 0 && (first == ']' || first == '}'):
		s.depth--
		s.keep(size)
	case first == '\n' || s.depth > 0 && (first == ',' || first == ':'):
		s.keep(size)
	case first == '|' || first == '>':
		s.block()
	case first >= utf8.RuneSelf && typed.Closers(first) != "":
		s.quotation(size, typed.Closers(first))
	default:
		s.plain()
	}
}

// plain copies a key or a value without quotes. A value continues in the lines below that are
// indented more than its key, and a dash or a quote at their start is a part of it.
func (s *straightener) plain() {
	n, parent := s.plainLength(), -1
	if s.depth == 0 && nextLine.MatchString(s.rest[n:]) {
		parent = s.parent()
	}
	for s.keep(n); parent >= 0; {
		next := nextLine.FindStringSubmatch(s.rest)
		if next == nil || len(next[1]) <= parent {
			return
		}
		s.keep(len(next[0]) - len(next[2]))
		s.keep(s.plainLength())
	}
}

// parent returns the column of the key or the dash to which the next value belongs. For a value on a
// line of its own, it is the column before that value.
func (s *straightener) parent() int {
	line := s.line()
	if strings.Trim(line, " \t-") != "" {
		return len(line) - len(strings.TrimLeft(line, " \t-"))
	}
	if dash := strings.LastIndex(line, "-"); dash >= 0 {
		return dash
	}
	return len(line) - 1
}

// end matches what ends a value without quotes.
func (s *straightener) end() *regexp.Regexp {
	if s.depth > 0 {
		return flowEnd
	}
	return plainEnd
}

// plainLength returns the length of a value without quotes, at least one character.
func (s *straightener) plainLength() int {
	_, size := utf8.DecodeRuneInString(s.rest)
	return size + s.end().FindStringIndex(s.rest[size:])[0]
}

// quotation puts straight quotes around a value that has typographic ones around all of it.
func (s *straightener) quotation(size int, closers string) {
	line, _, _ := strings.Cut(s.rest[size:], "\n")
	at := strings.IndexAny(line, closers)
	if at >= 0 {
		_, closer := utf8.DecodeRuneInString(line[at:])
		if s.end().FindStringIndex(line[at+closer:])[0] == 0 {
			s.replace(size+at+closer, "'"+strings.ReplaceAll(line[:at], "'", "''")+"'")
			return
		}
	}
	s.keep(s.plainLength())
}

// block copies a block scalar. Only the blanks that indent its lines are replaced.
func (s *straightener) block() {
	parent := len(s.line()) - len(strings.TrimLeft(s.line(), " \t-"))
	if strings.Trim(s.line(), " \t-") == "" { // the element of a list may begin in the column after its dash
		parent = strings.LastIndex(s.line(), "-")
	}
	header, _, _ := strings.Cut(s.rest, "\n")
	s.replace(len(header), strings.Map(func(r rune) rune {
		if typed.IsBlank(r) {
			return plainBlank(r)
		}
		return r
	}, header))
	for s.rest != "" {
		line, _, _ := strings.Cut(s.rest[1:], "\n")
		indent := blanks.FindString(line)
		if utf8.RuneCountInString(indent) <= parent && indent != line {
			return
		}
		s.replace(1+len(line), "\n"+strings.Map(plainBlank, indent)+line[len(indent):])
	}
}
