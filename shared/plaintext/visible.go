package plaintext

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Visible returns text as one line in which everything can be seen. It writes hidden characters
// and invalid bytes as Go's escapes, such as \n, \x1b and \u202e. It also escapes one character of
// each command of a CI system: "##[error]" becomes "##\x5berror]".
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
	var last rune
	copied, first := 0, indexOfCICommand(text)
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		invalid := r == utf8.RuneError && size == 1
		if invalid || Hidden(r) && !isEmojiSelector(last, r) || i == first || r == '[' && endsWithCICommandPrefix(text[:i]) {
			out.WriteString(text[copied:i])
			out.WriteString(escape(r, text[i:i+size]))
			copied = i + size
		}
		last, i = r, i+size
	}
	if copied == 0 {
		return text
	}
	return out.String() + text[copied:]
}

// isEmojiSelector reports whether r only asks for the coloured form of the symbol before it, as in a warning
// sign.
func isEmojiSelector(symbol, r rune) bool {
	return r == '\ufe0f' && unicode.Is(unicode.So, symbol) && symbol != utf8.RuneError && !Hidden(symbol)
}
