package conffile

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

var durationType = reflect.TypeFor[time.Duration]()

// parseEnvOrFlagValue turns a text of the environment or a flag into what the decoder wants.
func parseEnvOrFlagValue(t reflect.Type, text string) (any, error) {
	text = strings.TrimSuffix(text, "\r") // of a file of variables that Windows has saved
	if t == durationType {
		return text, nil
	}
	switch t.Kind() {
	case reflect.Bool:
		v, err := strconv.ParseBool(usertext.Word(text))
		if err != nil {
			return nil, fmt.Errorf("%q: must be true or false", text)
		}
		return v, nil
	case reflect.Int, reflect.Int64, reflect.Int32:
		v, err := usertext.Int(text)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		return v, nil
	case reflect.Slice:
		if t.Elem().Kind() != reflect.String {
			return nil, fmt.Errorf("can be set in the file only")
		}
		text = strings.Trim(text, "[]") // as pflag prints a list
		if text == "" {
			return []string{}, nil
		}
		list := strings.Split(text, ",")
		for i := range list {
			list[i] = strings.TrimSpace(list[i])
		}
		return list, nil
	case reflect.String:
		return text, nil
	default:
		return nil, fmt.Errorf("can be set in the file only")
	}
}

// decodeDurationHook reads "15s" or "2 hours", and keeps `ttl: 15` from meaning 15 nanoseconds.
func decodeDurationHook(from, to reflect.Type, value any) (any, error) {
	if to != durationType || from == durationType {
		return value, nil
	}
	text, ok := value.(string)
	if !ok {
		return nil, fmt.Errorf("%v: must be a duration with a unit, such as 15s", value)
	}
	return timetext.Duration(text)
}

// rejectQuotedValuesHook says what to write for a number or a truth value that YAML reads as a
// text: one in quotes, and the words yes and no of YAML 1.1.
func rejectQuotedValuesHook(from, to reflect.Type, value any) (any, error) {
	text, ok := value.(string)
	if !ok || from.Kind() != reflect.String {
		return value, nil
	}
	switch to.Kind() {
	case reflect.Bool:
		switch strings.ToLower(text) {
		case "true", "yes", "y", "on":
			return nil, fmt.Errorf("%q: must be true or false: write true, without quotes", text)
		case "false", "no", "n", "off":
			return nil, fmt.Errorf("%q: must be true or false: write false, without quotes", text)
		}
		return nil, fmt.Errorf("%q: must be true or false", text)
	case reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint32, reflect.Uint64:
		digits, err := usertext.Digits(text)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		return nil, fmt.Errorf("%q: must be a whole number: write %s, without quotes", text, digits)
	case reflect.Float64:
		return nil, fmt.Errorf("%q: must be a number such as 10 or 0.5, without quotes", text)
	}
	return value, nil
}

// clearDefaultListHook makes a list replace the default as a whole: otherwise its
// elements would take what they leave out from the default at their place.
func clearDefaultListHook(from, to reflect.Value) (any, error) {
	if to.Kind() == reflect.Slice && to.CanSet() {
		to.SetZero()
	}
	return from.Interface(), nil
}
