package referencetest

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"time"
)

// The types of values.
const (
	typeString   = "string"
	typeDuration = "duration"
	typeBoolean  = "boolean"
	typeInteger  = "integer"
	typeNumber   = "number"
	typeList     = "list"
	typeMap      = "map"
	typeSection  = "section"
)

// key is a key of a configuration file, the file itself, or the element of a list or map.
type key struct {
	name, meaning string
	kind          string
	goType        reflect.Type
	values        []string // all that are allowed; empty: any
	defaultValue  any      // from the code; nil: the zero value
	defaultText   string   // from the comment, or "required"
	keys          []*key   // of a section
	element       *key     // of a list or map
}

// keyReader reads the keys of configuration structs, and collects what is wrong with them.
type keyReader struct {
	root    string // folder of the module
	sources map[string]*source
	err     error
}

// readKeys returns the keys of a struct with config tags. Its values are the defaults. The first
// entry of a list of sections has the defaults of every entry.
func readKeys(root string, defaults any) (*key, error) {
	r := &keyReader{root: root, sources: map[string]*source{}}
	file := r.readValue(reflect.ValueOf(defaults))
	return file, r.err
}

func (r *keyReader) readValue(v reflect.Value) *key {
	k := &key{goType: v.Type()}
	switch t := v.Type(); {
	case t.Kind() == reflect.Pointer:
		return r.readValue(cmp.Or(v.Elem(), reflect.Zero(t.Elem())))
	case t == reflect.TypeFor[time.Duration]():
		k.kind = typeDuration
	case reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		k.kind = typeString
	case t.Kind() == reflect.String:
		k.kind, k.values = typeString, r.listConstants(t)
	case t.Kind() == reflect.Bool:
		k.kind = typeBoolean
	case v.CanInt() || v.CanUint():
		k.kind = typeInteger
	case v.CanFloat():
		k.kind = typeNumber
	case t.Kind() == reflect.Map:
		k.kind, k.element = typeMap, r.readValue(reflect.Zero(t.Elem()))
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct && v.Len() > 0:
		k.kind, k.element = typeList, r.readValue(v.Index(0))
		return k
	case t.Kind() == reflect.Slice:
		k.kind, k.element = typeList, r.readValue(reflect.Zero(t.Elem()))
	case t.Kind() == reflect.Struct:
		k.kind, k.keys = typeSection, r.readFields(v)
		return k
	default:
		r.err = errors.Join(r.err, fmt.Errorf("the reference has no name for the type %s: add it to readValue", t))
	}
	if !v.IsZero() {
		k.defaultValue = v.Interface()
	}
	return k
}

// clauses splits the comment of a key, as the package comment says.
var clauses = regexp.MustCompile(`^(.*?)(?:; one of: ([^;]+))?(?:; default: ([^;]+)|; (required))?$`)

func (r *keyReader) readFields(section reflect.Value) (keys []*key) {
	t := section.Type()
	for f := range t.Fields() {
		name := f.Tag.Get("config")
		if name == "" || name == "-" {
			continue
		}
		k := r.readValue(section.FieldByIndex(f.Index))
		parts := clauses.FindStringSubmatch(r.loadSource(t).fields[t.Name()+"."+f.Name])
		k.name = name
		k.meaning = parts[1]
		k.defaultText = parts[3] + parts[4]
		if parts[2] != "" {
			cmp.Or(k.element, k).values = strings.Split(parts[2], ", ")
		}
		if k.meaning == "" {
			r.err = errors.Join(r.err, fmt.Errorf("the key %s has no description: add a comment to the line of %s.%s", name, t, f.Name))
		}
		keys = append(keys, k)
	}
	return keys
}

func (r *keyReader) listConstants(t reflect.Type) (values []string) {
	if t.PkgPath() == "" {
		return nil
	}
	for _, c := range r.loadSource(t).constants {
		if c.Type == t.Name() {
			values = append(values, c.Value)
		}
	}
	return values
}

// loadSource returns the source of the package that declares t.
func (r *keyReader) loadSource(t reflect.Type) *source {
	dir := strings.TrimPrefix(t.PkgPath(), modulePath)
	if r.sources[dir] == nil {
		s, err := parseSource(filepath.Join(r.root, dir))
		r.sources[dir], r.err = cmp.Or(s, &source{}), errors.Join(r.err, err)
	}
	return r.sources[dir]
}

// plainDefault returns the default as a file would have it, or nil.
func (k *key) plainDefault() any {
	d, ok := k.defaultValue.(time.Duration)
	if !ok {
		return k.defaultValue
	}
	text := d.String()
	for _, zeros := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zeros) {
			text = text[:len(text)-2]
		}
	}
	return text
}
