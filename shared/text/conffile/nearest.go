package conffile

import (
	"reflect"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// structConfigKeys lists the keys of a struct in the order of its fields.
func structConfigKeys(t reflect.Type) []string {
	var out []string
	for field := range t.Fields() {
		if name := field.Tag.Get(tag); name != "" && name != "-" {
			out = append(out, name)
		}
	}
	return out
}

// suggestKey names the key that was probably meant, or else all of them.
func suggestKey(given string, keys []string) string {
	given = strings.ReplaceAll(strings.ToLower(given), "-", "_")
	best, least := "", 1+len(given)/3 // a third of the letters may be wrong
	for _, key := range keys {
		if d := usertext.EditDistance(given, key); d <= least && (best == "" || d < least) {
			best, least = key, d
		}
	}
	if best == "" {
		return "must be one of " + strings.Join(keys, ", ")
	}
	return "did you mean " + best + "?"
}
