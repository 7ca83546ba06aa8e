package story

import (
	"fmt"
	"reflect"
	"strings"
	"unicode"
)

// String returns the text that Parse reads.
func (s Story) String() string {
	var text strings.Builder
	for _, l := range s {
		fmt.Fprintf(&text, "%-10s %s\n", l.At, Sentence(l.Do))
	}
	return text.String()
}

// Sentence returns a verb with its subject and options.
func Sentence(verb Verb) string {
	words, v := []string{Name(verb), Subject(verb)}, reflect.ValueOf(verb)
	for i := 1; i < v.NumField(); i++ {
		if !v.Field(i).IsZero() {
			words = append(words, formatOption(toKebabCase(v.Type().Field(i).Name), v.Field(i).Interface()))
		}
	}
	return strings.Join(words, " ")
}

func formatOption(name string, value any) string {
	switch value := value.(type) {
	case bool:
		return name
	case []string:
		return name + "=" + strings.Join(value, ",")
	}
	return fmt.Sprintf("%s=%v", name, value)
}

// toKebabCase turns MaxTTL into max-ttl.
func toKebabCase(name string) string {
	var word strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(rune(name[i-1])) {
			word.WriteByte('-')
		}
		word.WriteRune(unicode.ToLower(r))
	}
	return word.String()
}
