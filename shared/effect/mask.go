package effect

import (
	"strings"
	"unicode"
)

const (
	secretMask   = "..."
	hexDigits    = "0123456789abcdefABCDEF"
	minKeyDigits = 32
	// A path segment counts as a token if it has minTokenBytes, with minTokenMarks digits or capital letters.
	minTokenBytes = 20
	minTokenMarks = 5
)

// MaskSecrets hides the parts of an operation that look like a secret: 32 or more hexadecimal digits in
// a row, such as a hold key, and each path segment that looks like a token. It cannot find every secret.
func MaskSecrets(operation string) string {
	segments := strings.Split(operation, "/")
	for i, segment := range segments {
		if i > 0 && isTokenLike(segment) {
			segments[i] = secretMask
		}
	}
	return maskKeys(strings.Join(segments, "/"))
}

// MaskedOperation returns the operation for a log, a view or a message. In the journal of a sidecar, Operation has
// the whole path until the outcome is known.
func (e Effect) MaskedOperation() string { return MaskSecrets(e.Operation) }

// maskKeys hides each run of minKeyDigits or more hexadecimal digits.
func maskKeys(text string) string {
	var masked strings.Builder
	for {
		start := strings.IndexAny(text, hexDigits)
		if start < 0 {
			return masked.String() + text
		}
		rest := strings.TrimLeft(text[start:], hexDigits)
		digits := text[start : len(text)-len(rest)]
		if len(digits) >= minKeyDigits {
			digits = secretMask
		}
		masked.WriteString(text[:start])
		masked.WriteString(digits)
		text = rest
	}
}

func isTokenLike(segment string) bool {
	marks := 0
	for _, r := range segment {
		if unicode.IsDigit(r) || unicode.IsUpper(r) {
			marks++
		}
	}
	return len(segment) >= minTokenBytes && marks >= minTokenMarks
}
