package device

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

const (
	maxLabels = 32
	maxValue  = 200 // bytes
)

const (
	allowedName = "the name must be 1 to 63 of a-z, 0-9 and _, starting with a letter"
	nameTwice   = "the name is given twice, and a device has one value for each name"
)

func allowedCount() string { return fmt.Sprintf("at most %d labels are allowed", maxLabels) }

func allowedValue() string {
	return fmt.Sprintf("the value must be 1 to %d bytes of visible text, without a comma, and without a space at its start or end", maxValue)
}

// A name is also a part of the name of an environment variable.
var validName = lazyregexp.New(`^[a-z][a-z0-9_]{0,62}$`)

// Labels are pairs of name and value, as text in the order of their names: "model=pixel8,os=14".
// The empty text has none.
type Labels string

// InvalidError says which label is wrong and what is allowed.
type InvalidError struct{ Label, Allowed string }

func (e *InvalidError) Error() string { return fmt.Sprintf("label %.100q: %s", e.Label, e.Allowed) }

// NewLabels validates labels. It fails with *InvalidError.
func NewLabels(byName map[string]string) (Labels, error) {
	if len(byName) == 0 {
		return "", nil
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		value := byName[name]
		pair := name + "=" + value
		switch {
		case len(pairs) == maxLabels:
			return "", &InvalidError{pair, allowedCount()}
		case !validName().MatchString(name):
			return "", &InvalidError{pair, allowedName}
		case !isValidValue(value):
			return "", &InvalidError{pair, allowedValue()}
		}
		pairs = append(pairs, pair)
	}
	return Labels(strings.Join(pairs, ",")), nil
}

func isValidValue(v string) bool {
	return v != "" && len(v) <= maxValue && utf8.ValidString(v) && v == strings.TrimSpace(v) &&
		!strings.ContainsAny(v, ",\t\n") && !strings.ContainsFunc(v, safetext.Hidden)
}

// All yields each name with its value, in the order of the names.
func (l Labels) All() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for pair := range strings.SplitSeq(string(l), ",") {
			if name, value, ok := strings.Cut(pair, "="); ok && !yield(name, value) {
				return
			}
		}
	}
}

// Value returns the value of a label, or "" if there is none with that name.
func (l Labels) Value(name string) string {
	for n, value := range l.All() {
		if n == name {
			return value
		}
	}
	return ""
}

// Contains reports whether l has every label of wanted.
func (l Labels) Contains(wanted Labels) bool {
	for name, value := range wanted.All() {
		if l.Value(name) != value {
			return false
		}
	}
	return true
}

// Variables yields the labels as environment variables. With the prefix FORGEYARD_, the label model is
// FORGEYARD_LABEL_MODEL.
func (l Labels) Variables(prefix string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for name, value := range l.All() {
			if !yield(prefix+"LABEL_"+strings.ToUpper(name), value) {
				return
			}
		}
	}
}

// Paths returns the values that are absolute paths. On a node they may name the local ports of the device.
func (l Labels) Paths() (paths []string) {
	for _, value := range l.All() {
		if strings.HasPrefix(value, "/") {
			paths = append(paths, value)
		}
	}
	return paths
}
