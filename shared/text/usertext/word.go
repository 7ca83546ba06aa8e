package usertext

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/oklog/ulid/v2"
)

// IsDash reports whether a word processor may have put r in the place of one or two hyphens.
func IsDash(r rune) bool { return '\u2010' <= r && r <= '\u2015' || r == '\u2212' }

// IsBlank reports whether r is a space of any width, or none.
func IsBlank(r rune) bool {
	return unicode.IsSpace(r) || r == '\u200b' || r == '\u2060' || r == '\ufeff'
}

// Closers returns the characters that can end a quotation that begins with r. It is empty if r is
// no quotation mark.
func Closers(r rune) string {
	switch r {
	case '"', '\'', '`':
		return string(r)
	case '“', '”', '„':
		return "”“"
	case '‘', '’', '‚':
		return "’‘"
	case '«', '»':
		return "»«"
	}
	return ""
}

// Unquote removes blanks, and the quotes or brackets around a text together with the punctuation
// after them. It reports whether there were such quotes.
func Unquote(text string) (inner string, quoted bool) {
	for {
		text = strings.TrimFunc(text, IsBlank)
		first, size := utf8.DecodeRuneInString(text)
		closers := Closers(first)
		if first == '(' {
			closers = ")"
		}
		rest := strings.TrimRight(text[size:], punctuation)
		last, size := utf8.DecodeLastRuneInString(rest)
		if closers == "" || !strings.ContainsRune(closers, last) {
			return text, quoted
		}
		text, quoted = rest[:len(rest)-size], true
	}
}

// punctuation follows a word in a sentence.
const punctuation = ".,;:!?"

// Word reads a name in ASCII, such as a scope. It is Unquote, replaces typographic dashes and
// spaces, and removes a comma or semicolon at the end. A full stop stays, because a name can have one.
func Word(text string) string {
	text, _ = Unquote(text)
	return strings.TrimRight(strings.Map(normalizeTypographicRune, text), ",;")
}

func normalizeTypographicRune(r rune) rune {
	switch {
	case IsDash(r):
		return '-'
	case unicode.IsSpace(r):
		return ' '
	case IsBlank(r) || r == '\u00ad': // a soft hyphen is not seen either
		return -1
	}
	return r
}

// Term is Word for what never ends with punctuation, such as a number, a time or a fixed word.
func Term(text string) string { return strings.TrimRight(Word(text), punctuation+" ") }

// ID returns the id of a lease, a request or a reservation as it is printed. It returns Word(text)
// if the text is no such id.
func ID(text string) string {
	if id, err := ulid.ParseStrict(Term(text)); err == nil {
		return id.String()
	}
	return Word(text)
}

// Holder returns kind:id for a holder as any message prints it, also for `run web-7` and
// `run "web-7"`. Punctuation at its end stays only inside quotes.
func Holder(text string) string {
	text, quoted := Unquote(text)
	at := strings.IndexFunc(text, func(r rune) bool { return r == ':' || IsBlank(r) })
	if at < 0 {
		return Term(text)
	}
	id, idQuoted := strings.TrimPrefix(text[at:], ":"), false
	if text[at] != ':' {
		id, idQuoted = Unquote(id)
	}
	if !quoted && !idQuoted {
		id = strings.TrimRight(id, ".,;:")
	}
	kind := strings.ToLower(Word(text[:at]))
	if text[at] != ':' && strings.HasPrefix(id, kind+":") { // the id of an operator begins with its kind
		return id
	}
	return kind + ":" + id
}
