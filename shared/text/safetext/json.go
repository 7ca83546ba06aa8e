package safetext

import (
	"fmt"
	"unicode/utf16"
)

// JSON returns a JSON text with the same value that is safe to print. What Visible would escape in
// its strings is written as \uXXXX. An invalid byte becomes U+FFFD.
func JSON(text []byte) []byte {
	return []byte(escapeUnsafeRunes(string(text), func(r rune, raw string) string {
		if r == '\n' || r == '\r' || r == '\t' { // in valid JSON these stand between values only
			return raw
		}
		var escape string
		for _, unit := range utf16.AppendRune(nil, r) {
			escape += fmt.Sprintf(`\u%04x`, unit)
		}
		return escape
	}))
}
