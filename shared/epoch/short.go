package epoch

import (
	"fmt"
	"strconv"
	"strings"
)

// Short returns the form for users, generation and counter: 101038·15.
func (e Epoch) Short() string { return fmt.Sprintf("%d·%d", e.Generation(), e.Counter()) }

// ParseTyped reads an epoch that a user has typed: the decimal form, the form of Short, or that
// form with a plain dot. Programs and guards use Parse.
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
		return 0, fmt.Errorf("epoch %q: must be generation and counter, such as 101038·15 or 101038.15, or a decimal number below 2^63", s)
	}
	return Epoch(generation<<CounterBits | counter), nil
}
