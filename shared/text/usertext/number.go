package usertext

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
)

// ErrNotWhole refuses a text that is no whole number.
var ErrNotWhole = errors.New("must be a whole number")

var (
	decimal   = lazyregexp.New(`^([+-]?)(\d+(?:_\d+)*|[1-9]\d{0,2}(?:(?:,\d{3})+|(?: \d{3})+|(?:['’]\d{3})+|(?:\.\d{3}){2,}))(?:\.00?)?$`)
	twoWays   = lazyregexp.New(`^[+-]?[1-9]\d{0,2}\.\d{3}$`)
	otherBase = lazyregexp.New(`^[+-]?0[xXoObB][0-9a-fA-F_]+$`)
	notDigit  = lazyregexp.New(`\D`)
)

// Digits returns a whole number in the form that every parser reads alike: decimal, without leading
// zeros or separators. It takes 0042, 1_000, 1,000 and 1 000, and the prefixes 0x, 0o and 0b. The
// error does not repeat the text.
func Digits(text string) (string, error) {
	text = Term(text)
	if found := decimal().FindStringSubmatch(text); found != nil {
		digits := strings.TrimLeft(notDigit().ReplaceAllString(found[2], ""), "0")
		if digits == "" {
			return "0", nil
		}
		return strings.TrimPrefix(found[1], "+") + digits, nil
	}
	if twoWays().MatchString(text) {
		fraction := strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		return "", fmt.Errorf("can mean %s or %s: %w without a point", strings.Replace(text, ".", "", 1), fraction, ErrNotWhole)
	}
	if otherBase().MatchString(text) {
		if n, err := strconv.ParseInt(text, 0, 64); err == nil {
			return strconv.FormatInt(n, 10), nil
		}
		if n, err := strconv.ParseUint(text, 0, 64); err == nil {
			return strconv.FormatUint(n, 10), nil
		}
	}
	return "", ErrNotWhole
}

// Int is Digits for a number that fits an int.
func Int(text string) (int, error) {
	digits, err := Digits(text)
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(digits)
	if err != nil {
		return 0, fmt.Errorf("%w of at most %d bits", ErrNotWhole, strconv.IntSize)
	}
	return n, nil
}
