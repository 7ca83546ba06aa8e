package conffile

import (
	"bytes"
	"encoding"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// parseYAML reads a document for a target of type t. A plain scalar that belongs to
// a text field stays as it was typed: YAML would read 0042 as the number 34.
func (s *source) parseYAML(text []byte, t reflect.Type) (map[string]any, error) {
	text, err := PlainYAML(text)
	if err != nil {
		return nil, err
	}
	document, err := parseSingleDocument(text)
	if err != nil {
		return nil, AddSyntaxErrorHint(err, text)
	}
	for _, root := range document.Content {
		if root.Kind != yaml.MappingNode {
			return nil, fmt.Errorf("line %d: must be %s, not %s", root.Line, describeType(t), describeNode(root))
		}
		inlineScalarAliases(root)
		retagScalars(root, t, optional)
	}
	var raw map[string]any
	if err := decodeDocument(&document, &raw); err != nil {
		return nil, err
	}
	s.fields = map[string]field{}
	for _, root := range document.Content { // Decode has refused aliases that contain themselves
		s.indexFields(root, t, "", root.Line)
	}
	return raw, nil
}

// maxKeys bounds the keys of one section, because the YAML library compares each with every other.
const maxKeys = 1000

// decodeDocument is Node.Decode with a bounded time and a bounded error.
func decodeDocument(document *yaml.Node, into any) error {
	if err := checkSections(document); err != nil {
		return err
	}
	return document.Decode(into)
}

// checkSections rejects a section with too many keys, and the first key that a section has twice.
func checkSections(n *yaml.Node) error {
	if n.Kind == yaml.MappingNode {
		if keys := len(n.Content) / 2; keys > maxKeys {
			return fmt.Errorf("line %d: the section has %d keys, and the limit is %d; check that it is the right file", n.Line, keys, maxKeys)
		}
		lines := map[string]int{}
		for i := 0; i < len(n.Content); i += 2 {
			key := n.Content[i]
			if first, twice := lines[key.Value]; twice && key.Kind == yaml.ScalarNode {
				return fmt.Errorf("line %d: mapping key %.200q already defined at line %d", key.Line, key.Value, first)
			}
			lines[key.Value] = key.Line
		}
	}
	for _, below := range n.Content {
		if err := checkSections(below); err != nil {
			return err
		}
	}
	return nil
}

// parseSingleDocument returns the only document of text. It refuses a second one, which would
// have no effect. Empty documents count for nothing.
func parseSingleDocument(text []byte) (yaml.Node, error) {
	var found yaml.Node
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var next yaml.Node
		switch err := d.Decode(&next); {
		case errors.Is(err, io.EOF):
			return found, nil
		case err != nil:
			return found, err
		case next.Content[0].ShortTag() == "!!null":
		case !found.IsZero():
			return found, fmt.Errorf("line %d: a second YAML document begins here: remove the line `---` above it, because only one document is read", next.Content[0].Line)
		default:
			found = next
		}
	}
}

// inlineScalarAliases replaces each alias of a scalar by a copy, because the value may be a
// text in one place and a number in another.
func inlineScalarAliases(n *yaml.Node) {
	if n.Kind == yaml.AliasNode && n.Alias.Kind == yaml.ScalarNode {
		*n = yaml.Node{Kind: yaml.ScalarNode, Tag: n.Alias.Tag, Value: n.Alias.Value, Style: n.Alias.Style, Line: n.Line, Column: n.Column}
	}
	for _, below := range n.Content {
		inlineScalarAliases(below)
	}
}

// retagScalars marks the scalars below n as texts if t reads them from their text. It
// ends where t ends, so that an alias to itself does no harm.
func retagScalars(n *yaml.Node, t reflect.Type, presence presence) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	switch {
	case n.Kind == yaml.ScalarNode:
		retagScalar(n, t, presence)
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		for _, element := range n.Content {
			retagScalars(element, t.Elem(), needed)
		}
	case n.Kind == yaml.MappingNode && (t.Kind() == reflect.Map || t.Kind() == reflect.Struct):
		for i := 1; i < len(n.Content); i += 2 {
			retagMapEntry(n.Content[i-1], n.Content[i], t)
		}
	}
}

// retagMapEntry is retagScalars for one key of a map or struct of type t.
func retagMapEntry(key, value *yaml.Node, t reflect.Type) {
	if key.ShortTag() == "!!merge" {
		for _, merged := range append([]*yaml.Node{value}, value.Content...) {
			if merged.Kind == yaml.MappingNode && (merged == value || value.Kind == yaml.SequenceNode) { // an alias is marked at its anchor
				retagScalars(merged, t, optional)
			}
		}
		return
	}
	if t.Kind() == reflect.Map {
		retagScalars(key, t.Key(), needed)
		retagScalars(value, t.Elem(), needed)
	} else if field, ok := fieldTypeByKey(t, key.Value); ok {
		retagScalars(value, field, presence(key.Value == "name" || key.Value == "node"))
	}
}

// presence says whether a value can be left out. Only there the word null means "not set", as tools
// that write YAML use it.
type presence bool

const (
	needed   presence = true
	optional presence = false
)

// retagScalar makes YAML read a scalar as its field does.
func retagScalar(n *yaml.Node, t reflect.Type, presence presence) {
	switch {
	case n.ShortTag() == "!!null":
		if presence == needed && isTextType(t) && n.Value != "" {
			n.Tag = "!!str"
		}
	case isTextType(t) || t == durationType:
		n.Tag = "!!str"
	case n.Style != 0:
	case isIntegerType(t):
		if digits, err := usertext.Digits(n.Value); err == nil {
			n.Tag, n.Value = "", digits // YAML would read 010 as 8
		} else if n.ShortTag() == "!!float" && !exponent().MatchString(n.Value) {
			n.Tag = "!!str" // the decoder would cut 2.5 to 2
		}
	case t.Kind() == reflect.Float64 && !strings.Contains(n.Value, "."):
		if digits, err := usertext.Digits(n.Value); err == nil {
			n.Tag, n.Value = "", digits
		}
	}
}

// exponent matches a whole number such as 1e6, or 1.048576e+06 as Helm writes it.
var exponent = lazyregexp.New(`^\d+(\.\d+)?[eE]\+?\d+$`)

func isIntegerType(t reflect.Type) bool {
	return t != durationType && reflect.Int <= t.Kind() && t.Kind() <= reflect.Uint64
}

func isTextType(t reflect.Type) bool {
	return t.Kind() == reflect.String || reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func fieldTypeByKey(t reflect.Type, name string) (reflect.Type, bool) {
	for f := range t.Fields() {
		if f.Tag.Get(tag) == name && name != "" && name != "-" {
			return f.Type, true
		}
	}
	return nil, false
}
