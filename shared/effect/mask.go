package effect

import (
	"regexp"
	"strings"
	"unicode"
)

const (
	secretMask = "..."
	// A path segment counts as a token if it has minTokenBytes, with minTokenMarks digits or capital letters.
	minTokenBytes = 20
	minTokenMarks = 5
)

// MaskSecrets hides the parts of an operation that look like a secret: 32 or more hexadecimal digits in
// a row, such as a hold key, and each path segment that looks like a token. It cannot find every secret.
func MaskSecrets(operation string) string {
	possibleKey := regexp.MustCompile(`[0-9a-fA-F]{32,}`)
	segments := strings.Split(operation, "/")
	for i, segment := range segments {
		if i > 0 && isTokenLike(segment) {
			segments[i] = secretMask
		}
	}
	return possibleKey.ReplaceAllString(strings.Join(segments, "/"), secretMask)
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
