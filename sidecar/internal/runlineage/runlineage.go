package runlineage

import "strings"

const (
	prefix       = "run-"
	randomLength = 10
	// alphabet is that of rand.Text.
	alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
)

// New returns a new part of the lineage outer, or a new lineage if that is empty. text is from rand.Text.
func New(outer, text string) string {
	random := text[:randomLength]
	if outer == "" {
		return prefix + random
	}
	return outer + "/" + random
}

// TrimInvented returns the part of a lineage that the user has named, or "".
func TrimInvented(lineage string) string {
	for {
		slash := strings.LastIndexByte(lineage, '/')
		if slash < 0 || !isRandom(lineage[slash+1:]) {
			break
		}
		lineage = lineage[:slash]
	}
	if rest, hasPrefix := strings.CutPrefix(lineage, prefix); hasPrefix && isRandom(rest) {
		return ""
	}
	return lineage
}

func isRandom(text string) bool {
	return len(text) == randomLength && strings.Trim(text, alphabet) == ""
}
