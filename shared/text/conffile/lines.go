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

// source is a file as users see it: it finds the line of a field.
type source struct {
	name     string // of the file; may be empty
	fields   map[string]field
	problems []problem
}

// field is a value of the file and the type that it is for.
type field struct {
	line      int
	value     *yaml.Node
	want      reflect.Type
	isPointer bool // then the decoded value tells 0 from "not set"
}

type problem struct {
	line int
	err  error
}

// indexFields notes the fields below n, a value for type t, and the keys that t does not have.
// The path is that of the decoder.
func (s *source) indexFields(n *yaml.Node, t reflect.Type, path string, line int) {
	isPointer := t.Kind() == reflect.Pointer
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if _, ok := s.fields[path]; !ok {
		s.fields[path] = field{line: line, value: n, want: t, isPointer: isPointer}
	}
	switch {
	case isTextType(t) || n.Kind != yamlKindFor(t):
	case t.Kind() == reflect.Slice:
		for i, element := range n.Content {
			s.indexFields(element, t.Elem(), fmt.Sprintf("%s[%d]", path, i), element.Line)
		}
	case t.Kind() == reflect.Map:
		for i := 1; i < len(n.Content); i += 2 {
			s.indexFields(n.Content[i], t.Elem(), fmt.Sprintf("%s[%s]", path, n.Content[i-1].Value), n.Content[i-1].Line)
		}
	case t.Kind() == reflect.Struct:
		s.indexStructKeys(n, t, path)
	}
}

// indexStructKeys reads the keys of a struct, and after them those that `<<` merges into it.
func (s *source) indexStructKeys(n *yaml.Node, t reflect.Type, path string) {
	var merged []*yaml.Node
	for i := 1; i < len(n.Content); i += 2 {
		key, value := n.Content[i-1], n.Content[i]
		if key.ShortTag() == "!!merge" {
			merged = append(merged, value)
		} else if want, ok := fieldTypeByKey(t, key.Value); ok {
			s.indexFields(value, want, joinPath(path, key.Value), key.Line)
		} else {
			s.addProblem(key.Line, path, fmt.Errorf("unknown key: %s; %s", key.Value, suggestKey(key.Value, structConfigKeys(t))))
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
			s.indexStructKeys(from, t, path)
		}
	}
}

func joinPath(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// addProblem notes a problem of the field at path.
func (s *source) addProblem(line int, path string, err error) {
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

// addDecodeErrors notes the problems that the decoder has found.
func (s *source) addDecodeErrors(path string, err error) {
	switch e := err.(type) { // errors.As would skip the names in between
	case nil:
	case interface{ Unwrap() []error }:
		for _, one := range e.Unwrap() {
			s.addDecodeErrors(path, one)
		}
	case *mapstructure.DecodeError:
		s.addDecodeErrors(e.Name(), e.Unwrap())
	default:
		f, ok := s.fields[path]
		switch {
		case ok && f.value.Kind != yamlKindFor(f.want):
			err = fmt.Errorf("must be %s, not %s", describeType(f.want), describeNode(f.value))
		case ok && errors.As(err, new(*mapstructure.UnconvertibleTypeError)):
			err = fmt.Errorf("%s: must be %s", f.value.Value, describeType(f.want))
		}
		s.addProblem(f.line, path, err)
	}
}

// sortedProblems returns all problems in the order of their lines.
func (s *source) sortedProblems() []error {
	slices.SortStableFunc(s.problems, func(a, b problem) int { return cmp.Compare(a.line, b.line) })
	var errs []error
	for _, p := range s.problems {
		errs = append(errs, p.err)
	}
	return errs
}

// yamlKindFor is the kind of YAML value that a type is written as.
func yamlKindFor(t reflect.Type) yaml.Kind {
	switch {
	case isTextType(t):
	case t.Kind() == reflect.Slice:
		return yaml.SequenceNode
	case t.Kind() == reflect.Struct || t.Kind() == reflect.Map:
		return yaml.MappingNode
	}
	return yaml.ScalarNode
}

// describeType says what may be written for a type.
func describeType(t reflect.Type) string {
	switch {
	case isTextType(t):
		return "a text"
	case t == durationType:
		return "a duration with a unit, such as 15s"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.Slice:
		return "a list"
	case t.Kind() == reflect.Struct:
		return "a section with the keys " + strings.Join(structConfigKeys(t), ", ")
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
