package show

import (
	"strings"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// maxLikelyCounter tells an epoch from a Unix time, which users also call so. No scope is granted this often.
const maxLikelyCounter = 1 << 30

// ShortenEpochs returns a message with each epoch in its short form. The daemons write the long form, because
// programs and stored reasons have their messages too. A number counts as an epoch only if the words before it
// say so, and if it has a generation and a likely counter.
func ShortenEpochs(message string) string {
	words := strings.Split(message, " ")
	for i := 1; i < len(words); i++ {
		digits := strings.TrimRight(words[i], ".,;:)`")
		e, err := epoch.Parse(digits)
		isLikely := err == nil && e.Generation() != 0 && e.Counter() < maxLikelyCounter
		if !isLikely || !endsWithEpochLabel(words[:i]) {
			continue
		}
		words[i] = e.Dotted() + words[i][len(digits):]
	}
	return strings.Join(words, " ")
}

func endsWithEpochLabel(words []string) bool {
	last := len(words) - 1
	if last > 0 && words[last] == "is" {
		last--
	}
	label := strings.TrimLeft(words[last], "(-")
	return label == "epoch" || label == "expected_version"
}

// FormatShortEpoch leaves a number as it is that was never an epoch, such as 0 or a typing error.
func FormatShortEpoch(e epoch.Epoch) string {
	if e.Generation() == 0 || e.Generation() > epoch.MaxGeneration {
		return e.String()
	}
	return e.Dotted()
}
