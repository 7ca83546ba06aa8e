package idempotency

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"strings"
)

// maxDepth is how deep a JSON text may nest to be canonicalised: every language's
// parser takes that much.
const maxDepth = 100

// canonicalJSON is the text in the form of RFC 8785. It does not take a text that
// would lose something by that: then two requests that say different things would
// have one digest.
func canonicalJSON(text []byte) ([]byte, bool) {
	isValid := jsontext.Value(text).IsValid() // refuses duplicate names, lone surrogates, and what is not UTF-8
	if !isValid || !canCanonicalizeLosslessly(text) {
		return nil, false
	}
	canonical := jsontext.Value(bytes.Clone(text))
	err := canonical.Canonicalize()
	return canonical, err == nil
}

// canCanonicalizeLosslessly reports whether every number of a valid JSON text keeps its value as a
// double, and whether it nests at most maxDepth deep.
func canCanonicalizeLosslessly(text []byte) bool {
	decoder := jsontext.NewDecoder(bytes.NewReader(text))
	for decoder.StackDepth() <= maxDepth {
		token, err := decoder.ReadToken()
		if err != nil {
			return true // the end of the text
		}
		if token.Kind() == jsontext.KindNumber && !roundTripsAsFloat(token.String()) {
			return false
		}
	}
	return false
}

// roundTripsAsFloat reports whether the number reads the same after it was a double: 0.1
// does, 9007199254740993 does not.
func roundTripsAsFloat(number string) bool {
	value, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return false
	}
	before, ok := parseDecimal(number)
	after, _ := parseDecimal(strconv.FormatFloat(value, 'e', -1, 64))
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
