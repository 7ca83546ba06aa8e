package scope

import "strings"

// Narrow returns patterns that together match what both pattern and to match. to is one scope, or
// has its only * at the end. Each result lies inside to, and can match a scope.
func Narrow(pattern, to string) []string {
	prefix, open := strings.CutSuffix(to, "*")
	if !open {
		if Match(pattern, to) {
			return []string{to}
		}
		return nil
	}
	var out []string
	for _, rest := range patternsAfterPrefix(pattern, prefix) {
		if p, err := ParsePattern(prefix + rest); err == nil && p.text == prefix+rest {
			out = append(out, p.text)
		}
	}
	return out
}

// patternsAfterPrefix returns the patterns for what may follow prefix in a text that matches pattern.
func patternsAfterPrefix(pattern, prefix string) []string {
	if rest, ok := strings.CutPrefix(pattern, prefix); ok {
		return []string{rest}
	}
	head, pattern, open := strings.Cut(pattern, "*")
	prefix, ok := strings.CutPrefix(prefix, head)
	if !open || !ok {
		return nil
	}
	part, later, more := strings.Cut(pattern, "*")
	for ; more && strings.Contains(prefix, part); part, later, more = strings.Cut(pattern, "*") {
		_, prefix, _ = strings.Cut(prefix, part)
		pattern = later
	}
	out := []string{"*" + pattern}
	for n := 1; n <= len(part); n++ { // the next part may have begun in the prefix
		if strings.HasSuffix(prefix, part[:n]) {
			out = append(out, pattern[n:])
		}
	}
	return out
}
