package epoch

import (
	"fmt"
	"strconv"
	"strings"
)

// Dotted returns the form for users, generation and counter: 101038.15. Every command accepts it.
func (e Epoch) Dotted() string { return fmt.Sprintf("%d.%d", e.Generation(), e.Counter()) }

// Short is Dotted with a middle dot: 101038·15. A spreadsheet does not take that for a number.
func (e Epoch) Short() string { return fmt.Sprintf("%d·%d", e.Generation(), e.Counter()) }

// ParseTyped reads an epoch that a user has typed: the decimal form, or the form of
// Dotted or Short. Programs and guards use Parse.
func ParseTyped(s string) (Epoch, error) {
	high, low, short := strings.Cut(strings.Replace(s, "·", ".", 1), ".")
	if !short {
		if e, err := Parse(s); err == nil {
			return e, nil
		}
	}
	generation, errHigh := strconv.ParseUint(high, 10, 63-CounterBits)
	counter, errLow := strconv.ParseUint(low, 10, CounterBits)
	if errHigh != nil || errLow != nil {
		return 0, fmt.Errorf("epoch %q: must be generation and counter, such as 101038.15, or a decimal number below 2^63", s)
	}
	return Epoch(generation<<CounterBits | counter), nil
}
