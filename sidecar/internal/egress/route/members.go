package route

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// ReplaceJSONMembers replaces the string values of the named members, at any depth. Everything else
// stays byte for byte, and so does a value for which replace returns false. After an error of the
// decoder nothing is replaced.
func ReplaceJSONMembers(text []byte, names []string, replace func(string) (string, bool)) ([]byte, error) {
	var out bytes.Buffer
	done := 0 // bytes of text that were copied to out
	from := json.NewDecoder(bytes.NewReader(text))
	from.UseNumber()
	var open jsonStack
	for len(open) > 0 || from.More() {
		before := from.InputOffset()
		token, err := from.Token()
		if err != nil {
			return text, err
		}
		name, isValue := open.trackToken(token)
		value, isText := token.(string)
		if !isText || !isValue || !slices.Contains(names, name) {
			continue
		}
		if other, ok := replace(value); ok {
			out.Write(text[done : int(before)+bytes.IndexByte(text[before:], '"')])
			out.WriteString(quoteJSON(other))
			done = int(from.InputOffset())
		}
	}
	out.Write(text[done:])
	return out.Bytes(), nil
}

// quoteJSON does not escape HTML characters such as &.
func quoteJSON(text string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(text); err != nil {
		panic("route: encode text: " + err.Error()) // texts always encode
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// jsonStack has the open objects and arrays, outermost first.
type jsonStack []level

type level struct {
	object bool
	name   string // of the member whose value comes next
	named  bool
}

// trackToken updates the stack, and returns the name of the member whose value the token is.
func (n *jsonStack) trackToken(token json.Token) (name string, isValue bool) {
	top := len(*n) - 1
	if token == json.Delim('}') || token == json.Delim(']') {
		*n = (*n)[:top]
		return "", false
	}
	if top >= 0 && (*n)[top].object {
		l := &(*n)[top]
		if !l.named {
			l.name, _ = token.(string)
			l.named = true
			return "", false
		}
		name = l.name
		isValue = true
		l.named = false
	}
	if d, ok := token.(json.Delim); ok {
		*n = append(*n, level{object: d == '{'})
	}
	return name, isValue
}
