package inventory

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// ParseSelector reads a selector for the devices of a pool. Only they show whether name==value is
// meant for a value that begins with =.
func ParseSelector(text string, pool []*Device) (device.Selector, error) {
	s, err := device.ParseSelector(text)
	if err != nil {
		return "", err
	}
	return s.ResolveDoubleEquals(func(name string) bool {
		return slices.ContainsFunc(pool, func(d *Device) bool { return strings.HasPrefix(d.Labels.Value(name), "=") })
	})
}

// CheckSpelling fails if a selector excludes a name or a value that no device has, and that looks like a
// typo of one that exists. The job could otherwise get the very device that it meant to exclude. Any other
// unknown word is accepted, so that a job goes on working when the last such device is retired.
func (inv *Inventory) CheckSpelling(queue scope.Scope, s device.Selector) error {
	index := inv.indexOf(queue)
	for r := range s.Requirements() {
		if !r.Negated {
			continue
		}
		if meant := index.findMeantLabel(r); meant != "" {
			return fmt.Errorf("%s excludes something that no device has; did you mean %s? If not, remove that part", r, meant)
		}
	}
	return nil
}

// findMeantLabel returns the name or label of which r has a typo, or "".
func (x labelIndex) findMeantLabel(r device.Requirement) device.Labels {
	if len(x[device.Labels(r.Name)]) == 0 {
		return x.findKey(func(key string) bool { return isMistyped(r.Name, key) || differsByOneLetter(r.Name, key) })
	}
	for value := range r.Values() {
		label := r.Name + "=" + value
		if len(x[device.Labels(label)]) > 0 {
			continue
		}
		if meant := x.findKey(func(key string) bool { return isMistyped(label, key) }); meant != "" {
			return meant
		}
	}
	return ""
}

// findKey returns the least key of the index that fits, or "".
func (x labelIndex) findKey(fits func(string) bool) (least device.Labels) {
	for key := range x {
		if (least == "" || key < least) && fits(string(key)) {
			least = key
		}
	}
	return least
}

// isMistyped reports whether two words differ only in case, or by a swap of two neighbouring letters. Words
// with other digits are other models or versions. An edit distance cannot tell a swap from two other letters.
func isMistyped(word, known string) bool {
	if strings.EqualFold(word, known) {
		return true
	}
	i := countCommonPrefix(word, known)
	if len(word) != len(known) || i+2 > len(word) {
		return false
	}
	isSwapped := word[i] == known[i+1] && word[i+1] == known[i]
	areLetters := unicode.IsLetter(rune(word[i])) && unicode.IsLetter(rune(known[i]))
	return isSwapped && areLetters && word[i+2:] == known[i+2:]
}

// minTypoLength keeps short names apart, such as os and ios.
const minTypoLength = 4

// differsByOneLetter reports whether one word is the other with one more letter.
func differsByOneLetter(short, long string) bool {
	if len(short) > len(long) {
		short, long = long, short
	}
	if len(short) < minTypoLength || len(long) != len(short)+1 {
		return false
	}
	added := long[countCommonPrefix(short, long)]
	return unicode.IsLetter(rune(added)) && usertext.EditDistance(short, long) == 1
}

func countCommonPrefix(a, b string) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
