package idempotency

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/gowebpki/jcs"
)

// maxDepth is how deep a JSON text may nest to be canonicalised: every language's
// parser takes that much.
const maxDepth = 100

// canonicalJSON is the text in the form of RFC 8785. It does not take a text that
// would lose something by that: then two requests that say different things would
// have one digest.
func canonicalJSON(text []byte) ([]byte, bool) {
	if !json.Valid(text) || !canCanonicalizeLosslessly(text) {
		return nil, false
	}
	canonical, err := jcs.Transform(text) // refuses duplicate names, lone surrogates, and what is not UTF-8
	return canonical, err == nil
}

// canCanonicalizeLosslessly reports whether every number of a valid JSON text keeps its value as a
// double, and whether it nests at most maxDepth deep.
func canCanonicalizeLosslessly(text []byte) bool {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i = endOfString(text, i)
		case c == '[' || c == '{':
			depth++
			if depth > maxDepth {
				return false
			}
		case c == ']' || c == '}':
			depth--
		case c == '-' || c >= '0' && c <= '9':
			end := i + 1
			for end < len(text) && strings.IndexByte("0123456789+-.eE", text[end]) >= 0 {
				end++
			}
			if !roundTripsAsFloat(string(text[i:end])) {
				return false
			}
			i = end - 1
		}
	}
	return true
}

// endOfString is the index of the quote that closes the string begun at i.
func endOfString(text []byte, i int) int {
	for i++; text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// roundTripsAsFloat reports whether the number reads the same after it was a double: 0.1
// does, 9007199254740993 does not.
func roundTripsAsFloat(number string) bool {
	value, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return false
	}
	canonical, err := jcs.NumberToJSON(value)
	if err != nil {
		return false
	}
	before, ok := parseDecimal(number)
	after, _ := parseDecimal(canonical)
	return ok && before == after
}

// decimal is digits * 10^exponent, without zeros at either end of digits; zero has
// none.
type decimal struct {
	negative bool
	digits   string
	exponent int
}

func parseDecimal(number string) (decimal, bool) {
	mantissa, power := number, "0"
	if at := strings.IndexAny(number, "eE"); at >= 0 {
		mantissa, power = number[:at], number[at+1:]
	}
	mantissa, negative := strings.CutPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return decimal{}, true
	}
	exponent, err := strconv.Atoi(power)
	short := strings.TrimRight(digits, "0")
	return decimal{negative, short, exponent - len(fraction) + len(digits) - len(short)}, err == nil
}
