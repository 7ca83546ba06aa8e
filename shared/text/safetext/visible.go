package safetext

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Visible returns text as one line in which everything can be seen. It writes hidden characters
// and invalid bytes as Go's escapes, such as \n, \x1b and \u202e. It also escapes one character of
// each command of a CI system: "##[error]" becomes "##\x5berror]". A joiner that belongs to
// the spelling of a word or an emoji stays.
func Visible(text string) string {
	return escapeUnsafeRunes(text, func(r rune, raw string) string {
		if len(raw) == 1 && unicode.IsGraphic(r) { // the mark of a command, or an invalid byte
			return fmt.Sprintf(`\x%02x`, raw[0])
		}
		return strings.Trim(strconv.QuoteRuneToASCII(r), "'")
	})
}

// Lines is Visible for a text whose line breaks and indentation are the program's own.
func Lines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		rest := strings.TrimLeft(line, "\t")
		lines[i] = line[:len(line)-len(rest)] + Visible(rest)
	}
	return strings.Join(lines, "\n")
}

// Hidden reports whether a character shows nothing itself. Such are line breaks, tabs, control
// characters, marks of direction, characters without width, and unassigned ones. Spaces are not.
func Hidden(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' || r == unicode.MaxASCII
	}
	const blankBraille = '\u2800'
	return !unicode.IsGraphic(r) || r == blankBraille ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// escapeUnsafeRunes replaces each character that could act with the result of escape. It allocates nothing
// for a text without one.
func escapeUnsafeRunes(text string, escape func(r rune, raw string) string) string {
	var out strings.Builder
	copied, first := 0, indexOfCICommand(text)
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		invalid := r == utf8.RuneError && size == 1
		isHidden := Hidden(r) && !isPartOfSpelling(text[:i], r, text[i+size:])
		opensCommand := i == first || r == '[' && endsWithCICommandPrefix(text[:i])
		if invalid || isHidden || opensCommand {
			out.WriteString(text[copied:i])
			out.WriteString(escape(r, text[i:i+size]))
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return text
	}
	return out.String() + text[copied:]
}

// ReplaceHidden returns text with a replacement for each hidden character that Visible would escape.
func ReplaceHidden(text string, replacement rune) string {
	var out strings.Builder
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		if Hidden(r) && !isPartOfSpelling(text[:i], r, text[i+size:]) {
			r = replacement
		}
		out.WriteRune(r)
		i += size
	}
	return out.String()
}

// Unescape returns the text for which Visible may have printed this one. It leaves the escapes of control characters
// and of invalid bytes, which no name has.
func Unescape(text string) string {
	var out strings.Builder
	for text != "" {
		if r, rest, isEscape := cutEscape(text); isEscape {
			out.WriteRune(r)
			text = rest
			continue
		}
		out.WriteByte(text[0])
		text = text[1:]
	}
	return out.String()
}

// cutEscape uses no regular expression, because the small supervisor links this package.
func cutEscape(text string) (r rune, rest string, isEscape bool) {
	if len(text) < 2 || text[0] != '\\' || !strings.ContainsRune("xuU", rune(text[1])) {
		return 0, "", false
	}
	r, isRune, rest, err := strconv.UnquoteChar(text, '"')
	isValid := err == nil && (isRune || r < utf8.RuneSelf)
	return r, rest, isValid && !unicode.IsControl(r)
}
