package device

import "strings"

// ParseLabels reads one or more labels such as "os=14, model=pixel8". It fails with *InvalidError.
func ParseLabels(text string) (Labels, error) {
	byName := map[string]string{}
	for pair := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if !ok {
			return "", &InvalidError{pair, "must read name=value, for example model=pixel8"}
		}
		if _, twice := byName[name]; twice {
			return "", &InvalidError{pair, nameTwice}
		}
		byName[name] = strings.TrimSpace(value)
	}
	return NewLabels(byName)
}
