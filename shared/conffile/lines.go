package conffile

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/go-viper/mapstructure/v2"
	"go.yaml.in/yaml/v3"
)

// source is a file as people see it: it finds the line of a field.
type source struct {
	name     string // of the file; may be empty
	fields   map[string]field
	problems []problem
}

// field is a value of the file and the type that it is for.
type field struct {
	line  int
	value *yaml.Node
	want  reflect.Type
}

type problem struct {
	line int
	err  error
}

// read notes the fields below n, a value for type t, and the keys that t does not have.
// The path is that of the decoder.
func (s *source) read(n *yaml.Node, t reflect.Type, path string, line int) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if _, ok := s.fields[path]; !ok {
		s.fields[path] = field{line: line, value: n, want: t}
	}
	switch {
	case isText(t) || n.Kind != kindFor(t):
	case t.Kind() == reflect.Slice:
		for i, element := range n.Content {
			s.read(element, t.Elem(), fmt.Sprintf("%s[%d]", path, i), element.Line)
		}
	case t.Kind() == reflect.Map:
		for i := 1; i < len(n.Content); i += 2 {
			s.read(n.Content[i], t.Elem(), fmt.Sprintf("%s[%s]", path, n.Content[i-1].Value), n.Content[i-1].Line)
		}
	case t.Kind() == reflect.Struct:
		s.readKeys(n, t, path)
	}
}

// readKeys reads the keys of a struct, and after them those that `<<` merges into it.
func (s *source) readKeys(n *yaml.Node, t reflect.Type, path string) {
	var merged []*yaml.Node
	for i := 1; i < len(n.Content); i += 2 {
		key, value := n.Content[i-1], n.Content[i]
		if key.ShortTag() == "!!merge" {
			merged = append(merged, value)
		} else if want, ok := fieldOf(t, key.Value); ok {
			s.read(value, want, join(path, key.Value), key.Line)
		} else {
			s.add(key.Line, path, fmt.Errorf("unknown key: %s; %s", key.Value, suggest(key.Value, keysOf(t))))
		}
	}
	for _, m := range merged {
		if m.Kind == yaml.AliasNode {
			m = m.Alias
		}
		each := []*yaml.Node{m}
		if m.Kind == yaml.SequenceNode {
			each = m.Content
		}
		for _, from := range each {
			if from.Kind == yaml.AliasNode {
				from = from.Alias
			}
			s.readKeys(from, t, path)
		}
	}
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// add notes a problem of the field at path.
func (s *source) add(line int, path string, err error) {
	where := "configuration: "
	switch {
	case line > 0 && s.name != "":
		where = fmt.Sprintf("%s, line %d: ", s.name, line)
	case line > 0:
		where = fmt.Sprintf("line %d: ", line)
	}
	if path != "" {
		where += path + ": "
	}
	s.problems = append(s.problems, problem{line, fmt.Errorf("%s%w", where, err)})
}

// addDecoded notes the problems that the decoder has found.
func (s *source) addDecoded(path string, err error) {
	switch e := err.(type) { // errors.As would skip the names in between
	case nil:
	case interface{ Unwrap() []error }:
		for _, one := range e.Unwrap() {
			s.addDecoded(path, one)
		}
	case *mapstructure.DecodeError:
		s.addDecoded(e.Name(), e.Unwrap())
	default:
		f, ok := s.fields[path]
		var unconvertible *mapstructure.UnconvertibleTypeError
		switch {
		case ok && f.value.Kind != kindFor(f.want):
			err = fmt.Errorf("must be %s, not %s", describe(f.want), describeNode(f.value))
		case ok && errors.As(err, &unconvertible):
			err = fmt.Errorf("%s: must be %s", f.value.Value, describe(f.want))
		}
		s.add(f.line, path, err)
	}
}

// err returns all problems in the order of their lines.
func (s *source) err() error {
	slices.SortStableFunc(s.problems, func(a, b problem) int { return cmp.Compare(a.line, b.line) })
	var errs []error
	for _, p := range s.problems {
		errs = append(errs, p.err)
	}
	return errors.Join(errs...)
}

// kindFor is the kind of YAML value that a type is written as.
func kindFor(t reflect.Type) yaml.Kind {
	switch {
	case isText(t):
	case t.Kind() == reflect.Slice:
		return yaml.SequenceNode
	case t.Kind() == reflect.Struct || t.Kind() == reflect.Map:
		return yaml.MappingNode
	}
	return yaml.ScalarNode
}

// describe says what may be written for a type.
func describe(t reflect.Type) string {
	switch {
	case isText(t):
		return "a text"
	case t == durationType:
		return "a duration with a unit, such as 15s"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.Slice:
		return "a list"
	case t.Kind() == reflect.Struct:
		return "a section with the keys " + strings.Join(keysOf(t), ", ")
	case t.Kind() == reflect.Map:
		return "a section with keys"
	case t.Kind() == reflect.Float64:
		return "a number"
	}
	return "a whole number"
}

func describeNode(n *yaml.Node) string {
	switch n.Kind {
	case yaml.SequenceNode:
		return "a list"
	case yaml.MappingNode:
		return "a section"
	}
	return "a single value"
}
