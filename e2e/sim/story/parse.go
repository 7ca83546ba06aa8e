package story

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Parse reads a story. An error names the line.
func Parse(text string) (Story, error) {
	var s Story
	for i, row := range strings.Split(text, "\n") {
		words := strings.Fields(row)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		l, err := parseLine(words)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		if len(s) > 0 && l.At < s[len(s)-1].At {
			return nil, fmt.Errorf("line %d: time %s: must not be before that of the line above", i+1, l.At)
		}
		s = append(s, l)
	}
	return s, nil
}

func parseLine(words []string) (Line, error) {
	if len(words) < 3 {
		return Line{}, errors.New("must have a time, a verb and a subject")
	}
	at, err := time.ParseDuration(words[0])
	if err != nil {
		return Line{}, err
	}
	known := slices.IndexFunc(Verbs(), func(v Verb) bool { return Name(v) == words[1] })
	if known < 0 {
		return Line{}, fmt.Errorf("verb %q: must be a type of package story", words[1])
	}
	v := reflect.New(reflect.TypeOf(Verbs()[known])).Elem()
	v.Field(0).SetString(words[2])
	for _, word := range words[3:] {
		if err := setOption(v, word); err != nil {
			return Line{}, fmt.Errorf("option %q of %s: %w", word, words[1], err)
		}
	}
	return Line{At: at, Do: v.Interface()}, nil
}

func setOption(verb reflect.Value, word string) (err error) {
	name, value, _ := strings.Cut(word, "=")
	field := verb.FieldByNameFunc(func(field string) bool { return toKebabCase(field) == name })
	if !field.IsValid() {
		return errors.New("does not exist")
	}
	switch to := field.Addr().Interface().(type) {
	case *bool:
		*to, err = strconv.ParseBool(cmp.Or(value, "true"))
	case *int:
		*to, err = strconv.Atoi(value)
	case *time.Duration:
		*to, err = time.ParseDuration(value)
	case *string:
		*to = value
	case *[]string:
		*to = strings.Split(value, ",")
	}
	return err
}
