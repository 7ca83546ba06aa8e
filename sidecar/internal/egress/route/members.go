package route

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// Members replaces texts in a JSON text: those of the members that names lists,
// at any depth. Everything else stays byte for byte. replace says false where a
// text stays as it is. It fails with the decoder's error, and then nothing is
// replaced.
func Members(text []byte, names []string, replace func(string) (string, bool)) ([]byte, error) {
	var out bytes.Buffer
	done := 0 // of text, that out has
	from := json.NewDecoder(bytes.NewReader(text))
	from.UseNumber()
	var open nesting
	for len(open) > 0 || from.More() {
		before := from.InputOffset()
		token, err := from.Token()
		if err != nil {
			return text, err
		}
		name, isValue := open.next(token)
		value, isText := token.(string)
		if !isText || !isValue || !slices.Contains(names, name) {
			continue
		}
		if other, ok := replace(value); ok {
			out.Write(text[done : int(before)+bytes.IndexByte(text[before:], '"')])
			out.WriteString(quote(other))
			done = int(from.InputOffset())
		}
	}
	out.Write(text[done:])
	return out.Bytes(), nil
}

// quote writes a text as JSON, with & and the like as they are.
func quote(text string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(text); err != nil {
		panic("route: encode text: " + err.Error()) // texts always encode
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// nesting knows the names of the members that are being read, outermost first.
type nesting []level

type level struct {
	object bool
	name   string // of the member whose value comes next
	named  bool
}

// next takes a token, and returns the name of the member whose value it is.
func (n *nesting) next(token json.Token) (name string, isValue bool) {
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
		name, isValue, l.named = l.name, true, false
	}
	if d, ok := token.(json.Delim); ok {
		*n = append(*n, level{object: d == '{'})
	}
	return name, isValue
}
