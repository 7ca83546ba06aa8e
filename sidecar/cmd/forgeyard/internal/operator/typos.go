package operator

import (
	"strings"
	"unicode"
)

// minComparedNameLength is the length of the shortest name that is compared: short names are alike by chance.
const minComparedNameLength = 4

// findSimilarScopes returns the scopes that differ from a mistyped one by one character of the name, or by two
// that are swapped.
func findSimilarScopes(mistyped string, known []string) []string {
	var out []string
	own, name, _ := strings.Cut(mistyped, ":")
	for _, scope := range known {
		other, text, _ := strings.Cut(scope, ":")
		if scope != mistyped && own == other && min(len(name), len(text)) >= minComparedNameLength && differByOneTypo(name, text) {
			out = append(out, scope)
		}
	}
	return out
}

// differByOneTypo reports whether two names differ by one typing error. Names that differ by a digit are
// mostly both right, such as those of two previews.
func differByOneTypo(a, b string) bool {
	x, y := []rune(a), []rune(b)
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x, y = x[1:], y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	if strings.ContainsFunc(string(x)+string(y), unicode.IsDigit) {
		return false
	}
	swapped := len(x) == 2 && len(y) == 2 && x[0] == y[1] && x[1] == y[0]
	return swapped || len(x) <= 1 && len(y) <= 1
}
