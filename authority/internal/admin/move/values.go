package move

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// convertValue returns a value of the file as its column in Postgres takes it. Texts are left to escapeText.
func convertValue(c Column, value any) (any, error) {
	switch v := value.(type) {
	case nil:
		return nil, nil
	case int64:
		return convertInteger(c, v)
	case string:
		return convertText(c, v)
	case []byte:
		if c.Type == "bytea" {
			return append([]byte{}, v...), nil // the driver reads an empty value as nil, which would become NULL
		}
	}
	return nil, errNoConversion(c, value)
}

func convertInteger(c Column, v int64) (any, error) {
	switch c.Type {
	case "smallint", "integer", "bigint":
		return v, nil
	case "boolean":
		return v != 0, nil
	case "interval":
		return time.Duration(v) * time.Microsecond, nil
	case "timestamp with time zone":
		return convertTime(c, v), nil
	}
	return nil, errNoConversion(c, v)
}

// convertTime translates 0, which is no time in the file, into NULL or the zero time. It must not become
// the default 'epoch' of cut_at: sidecars would see another history token, and end their paused jobs.
func convertTime(c Column, micros int64) any {
	switch {
	case micros != 0:
		return time.UnixMicro(micros)
	case !c.NotNull:
		return nil
	}
	return time.Time{}
}

func convertText(c Column, v string) (any, error) {
	switch c.Type {
	case "text":
		return v, nil
	case "text[]":
		return decodeList[string](v)
	case "integer[]":
		return decodeList[int64](v)
	}
	return nil, errNoConversion(c, v)
}

// decodeList reads a JSON array. null is an empty one.
func decodeList[T any](text string) ([]T, error) {
	var list []T
	err := json.Unmarshal([]byte(text), &list)
	return append([]T{}, list...), err
}

func errNoConversion(c Column, value any) error {
	return fmt.Errorf("%w: no conversion from %T to %s", ErrSchemasDiffer, value, c.Type)
}

// escapeValue applies escapeText to a text or a list of them, and reports whether that has changed it.
func escapeValue(value any) (_ any, isChanged bool) {
	switch v := value.(type) {
	case string:
		if !isStorable(v) {
			return escapeText(v), true
		}
	case []string:
		for i, text := range v {
			if !isStorable(text) {
				v[i], isChanged = escapeText(text), true
			}
		}
	}
	return value, isChanged
}

// isStorable reports whether Postgres accepts a text. SQLite accepts any bytes.
func isStorable(text string) bool { return utf8.ValidString(text) && !strings.Contains(text, "\x00") }

// escapeText writes NUL, and each byte that is not UTF-8, as \xNN.
func escapeText(text string) string {
	var out strings.Builder
	for text != "" {
		_, size := utf8.DecodeRuneInString(text)
		if isStorable(text[:size]) {
			out.WriteString(text[:size])
		} else {
			fmt.Fprintf(&out, `\x%02x`, text[0])
		}
		text = text[size:]
	}
	return out.String()
}
