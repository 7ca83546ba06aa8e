package apiserver

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// parseSingleJSONValue returns the JSON value of a body in UTF-8, or io.EOF if it has none. Stray
// brackets after the value do no harm. Words after it are refused, because they would have no effect. A client
// in C may send the zero byte that ends its string.
func parseSingleJSONValue(body []byte) (json.RawMessage, error) {
	if value, zeros, _ := bytes.Cut(body, []byte{0}); len(value) > 1 && len(bytes.Trim(zeros, "\x00")) == 0 && utf8.Valid(value) {
		body = value
	}
	text, err := textfile.Decode(body)
	if err != nil {
		return nil, err
	}
	var value json.RawMessage
	from := json.NewDecoder(bytes.NewReader(text))
	if err := from.Decode(&value); err != nil {
		return nil, explainSyntaxError(err, text)
	}
	end := int(from.InputOffset())
	if at := bytes.IndexFunc(text[end:], func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }); at >= 0 {
		return nil, fmt.Errorf("line %d: more follows after the end of the JSON value: must be one object", lineNumberAt(text, end+at))
	}
	return value, nil
}

func lineNumberAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// explainSyntaxError adds the line to an error of syntax, and names what a shell or an editor has done.
func explainSyntaxError(err error, text []byte) error {
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return err
	}
	found, size := utf8.DecodeLastRune(text[:syntax.Offset]) // the offset follows the wrong character
	at := int(syntax.Offset) - size
	switch {
	case usertext.Closers(found) != "" && found != '"':
		return fmt.Errorf(`line %d: found the quote %c: JSON has only the quote "`, lineNumberAt(text, at), found)
	case size > 0 && found >= utf8.RuneSelf:
		return fmt.Errorf("line %d: found %#U: JSON has only ASCII outside of its texts", lineNumberAt(text, at), found)
	case !bytes.ContainsRune(text, '"') && bytes.ContainsRune(text, ':'):
		return fmt.Errorf("line %d: %w: if the shell has removed the quotes, send the JSON from a file", lineNumberAt(text, at), err)
	}
	return fmt.Errorf("line %d: %w", lineNumberAt(text, at), err)
}

// AsTypedInRequest is AsTyped, but reads an end of a range of times together with the other end.
// textOf returns what the request has under a name, or an empty string.
func AsTypedInRequest(f protoreflect.FieldDescriptor, text string, textOf func(name string) string, now time.Time) (string, error) {
	switch {
	case f.IsList():
	case f.Message() != nil && f.Message().FullName() == "google.protobuf.Duration":
		d, err := timetext.Duration(text)
		if err != nil {
			return "", errors.New(timetext.Problem(err))
		}
		return strconv.Unquote(protojson.Format(durationpb.New(d)))
	case f.Message() != nil && f.Message().FullName() == "google.protobuf.Timestamp":
		t, err := parseTimeField(f.Name(), text, textOf, now.UTC())
		if err != nil {
			return "", errors.New(timetext.Problem(err))
		}
		return t.UTC().Format(time.RFC3339Nano), nil
	case f.Name() == "epoch" || f.Name() == "expected_version":
		if e, err := epoch.ParseTyped(usertext.Term(text)); err == nil {
			return e.String(), nil
		}
	case f.Kind() == protoreflect.Int32Kind || f.Kind() == protoreflect.Int64Kind || f.Kind() == protoreflect.Uint64Kind:
		if digits, err := usertext.Digits(text); err == nil {
			return digits, nil
		}
	}
	return text, nil
}

// parseTimeField reads the bounds of a search as past times, and any other time as a planned one.
func parseTimeField(name protoreflect.Name, text string, textOf func(string) string, now time.Time) (time.Time, error) {
	switch name {
	case "since":
		return timetext.LastStart(text, textOf("until"), now)
	case "until":
		return timetext.LastEnd(textOf("since"), text, now)
	case "expires_at":
		return timetext.NextEnd(cmp.Or(textOf("starts_at"), textOf("startsAt")), text, now)
	}
	return timetext.Next(text, now)
}

// memberTexts returns a function that gives the string members of an object by name. It decodes the
// object at its first call, because most requests have no range.
func memberTexts(object []byte) func(name string) string {
	decode := sync.OnceValue(func() map[string]json.RawMessage {
		var members map[string]json.RawMessage
		_ = json.Unmarshal(object, &members) // the text is valid JSON
		return members
	})
	return func(name string) string {
		var text string
		_ = json.Unmarshal(decode()[name], &text) // any other value counts as missing
		return text
	}
}

// normalizeObjectMembers applies AsTypedInRequest to those members of an object that protojson cannot
// read. It returns nil if that changes nothing.
func normalizeObjectMembers(m protoreflect.Message, text []byte, now time.Time) ([]byte, error) {
	members := json.NewDecoder(bytes.NewReader(text))
	if open, _ := members.Token(); open != json.Delim('{') {
		return nil, nil
	}
	textOf := memberTexts(text)
	var out []byte
	for copied := 0; ; {
		var value json.RawMessage
		token, _ := members.Token() // the text is valid JSON
		name, more := token.(string)
		if !more || members.Decode(&value) != nil {
			if out != nil {
				out = append(out, text[copied:]...)
			}
			return out, nil
		}
		read, err := normalizeMemberValue(m, name, value, textOf, now)
		if err != nil {
			return nil, err
		}
		end := int(members.InputOffset())
		if read != nil {
			out, copied = append(append(out, text[copied:end-len(value)]...), read...), end
		}
	}
}

// normalizeMemberValue returns nil for a value that stays.
func normalizeMemberValue(m protoreflect.Message, name string, value json.RawMessage, textOf func(string) string, now time.Time) ([]byte, error) {
	f, text := findFieldByName(m.Descriptor(), name), string(value)
	if f == nil || json.Unmarshal(value, &text) != nil && f.Message() == nil { // a number as a duration is told its unit
		return nil, nil
	}
	if protojson.Unmarshal(fmt.Appendf(nil, "{%q:%s}", f.Name(), value), m.New().Interface()) == nil {
		return nil, nil
	}
	read, err := AsTypedInRequest(f, text, textOf, now)
	if err != nil {
		return nil, fmt.Errorf("%s %.100q: %w", f.Name(), text, err)
	}
	if read == text {
		return nil, checkNotAnObject(f, text)
	}
	return json.Marshal(read)
}

// checkNotAnObject rejects a string for a field that is an object. The error of protojson names no field.
func checkNotAnObject(f protoreflect.FieldDescriptor, text string) error {
	m := f.Message()
	if m == nil || f.IsList() || f.IsMap() || m.FullName().Parent() == "google.protobuf" {
		return nil
	}
	return fmt.Errorf("%s %.100q: must be an object with the fields %s", f.Name(), text, strings.Join(listFieldNames(m), ", "))
}

func listFieldNames(m protoreflect.MessageDescriptor) (names []string) {
	for i := range m.Fields().Len() {
		names = append(names, string(m.Fields().Get(i).Name()))
	}
	return names
}

func findFieldByName(m protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if f := m.Fields().ByJSONName(name); f != nil {
		return f
	}
	return m.Fields().ByTextName(name)
}
