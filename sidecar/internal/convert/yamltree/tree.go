package yamltree

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// Limits of one file after its aliases are expanded.
const (
	MaxNodes = 500_000
	MaxDepth = 100
)

// Node is a text, a list or a map.
type Node struct {
	At    plan.Position // of its key, if it has one
	Key   string
	Tag   string
	kind  yaml.Kind
	text  string
	items []*Node
	index map[string]int
}

// Parse returns the documents of a file that are not empty.
func Parse(f plan.File) ([]*Node, error) {
	text, err := conffile.PlainYAML(f.Text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name, err)
	}
	var out []*Node
	x := expander{file: f.Name}
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			return out, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, conffile.AddSyntaxErrorHint(err, text))
		}
		for _, root := range doc.Content {
			n, err := x.expandAliases(root, 0)
			if err != nil {
				return nil, err
			}
			if n.Exists() {
				out = append(out, n)
			}
		}
	}
}

// expander copies the nodes of one file, and counts them.
type expander struct {
	file  string
	nodes int
}

func (x *expander) expandAliases(from *yaml.Node, depth int) (*Node, error) {
	at := plan.Position{File: x.file, Line: from.Line}
	x.nodes += 1 + len(from.Value)/64 // a long string is as expensive to process as many nodes
	switch {
	case x.nodes > MaxNodes:
		return nil, at.Errorf("the file has more than %d values when its aliases are expanded", MaxNodes)
	case depth > MaxDepth:
		return nil, at.Errorf("values are nested more than %d deep, or an alias is part of its own anchor", MaxDepth)
	case from.Kind == yaml.AliasNode:
		return x.expandAliases(from.Alias, depth+1)
	}
	n := &Node{At: at, Tag: from.ShortTag(), kind: from.Kind, text: from.Value}
	for _, child := range from.Content {
		item, err := x.expandAliases(child, depth+1)
		if err != nil {
			return nil, err
		}
		n.items = append(n.items, item)
	}
	if n.IsMap() {
		n.buildMapEntries()
	}
	return n, nil
}

// buildMapEntries turns alternating keys and values into entries. Merged maps add only keys that are missing.
func (n *Node) buildMapEntries() {
	pairs := n.items
	n.items, n.index = nil, map[string]int{}
	var merged []*Node
	for i := 0; i+1 < len(pairs); i += 2 {
		key, value := pairs[i], pairs[i+1]
		if key.Tag == "!!merge" {
			merged = append(value.List(), merged...)
			continue
		}
		value.Key, value.At = key.text, key.At
		n.setEntry(value)
	}
	for _, m := range merged {
		for _, entry := range m.Entries() {
			if _, has := n.index[entry.Key]; !has {
				n.setEntry(entry)
			}
		}
	}
}

func (n *Node) setEntry(entry *Node) {
	if i, has := n.index[entry.Key]; has {
		n.items[i] = entry
		return
	}
	n.index[entry.Key], n.items = len(n.items), append(n.items, entry)
}

// Exists reports whether the node is there and is not null.
func (n *Node) Exists() bool { return n != nil && n.Tag != "!!null" }

// IsMap reports whether the node is a map.
func (n *Node) IsMap() bool { return n != nil && n.kind == yaml.MappingNode }

// IsList reports whether the node is a list.
func (n *Node) IsList() bool { return n != nil && n.kind == yaml.SequenceNode }

// Get returns the value below a path of keys, or nil.
func (n *Node) Get(path ...string) *Node {
	for _, key := range path {
		if !n.IsMap() {
			return nil
		}
		i, has := n.index[key]
		if !has {
			return nil
		}
		n = n.items[i]
	}
	return n
}

// Entries returns the values of a map in their order. Each knows its key.
func (n *Node) Entries() []*Node {
	if !n.IsMap() {
		return nil
	}
	return n.items
}

// UnknownKeys returns the keys of a map that are not in known.
func (n *Node) UnknownKeys(known []string) []string {
	var out []string
	for _, entry := range n.Entries() {
		if !slices.Contains(known, entry.Key) {
			out = append(out, entry.Key)
		}
	}
	return out
}

// All yields the node and all nodes below it.
func (n *Node) All() iter.Seq[*Node] {
	return func(yield func(*Node) bool) { n.walk(yield) }
}

// FirstTexts returns the texts among the first nodes of All.
func (n *Node) FirstTexts() []string {
	const limit = 100 // many jobs can inherit one large value
	var out []string
	for item := range n.All() {
		out = append(out, item.Text())
		if len(out) == limit {
			break
		}
	}
	return out
}

func (n *Node) walk(yield func(*Node) bool) bool {
	return n == nil || yield(n) && !slices.ContainsFunc(n.items, func(item *Node) bool { return !item.walk(yield) })
}

// List returns the items of a list. Any other value is a list of one.
func (n *Node) List() []*Node {
	switch {
	case n.IsList():
		return n.items[:len(n.items):len(n.items)]
	case n.Exists():
		return []*Node{n}
	}
	return nil
}

// Text returns a text as it was typed, and "" for anything else.
func (n *Node) Text() string {
	if !n.Exists() {
		return ""
	}
	return n.text
}

// Texts returns the texts of List.
func (n *Node) Texts() []string {
	var out []string
	for _, item := range n.List() {
		out = append(out, item.Text())
	}
	return out
}

// Name returns the text of a node that names a group. It fails if the node has no such text.
func (n *Node) Name() (string, error) {
	if text := n.Text(); text != "" && len(text) <= plan.MaxName {
		return text, nil
	}
	return "", n.At.Errorf("%s %.40q: must be a text of 1 to %d bytes", n.Key, n.Text(), plan.MaxName)
}

// Bool returns the value of a boolean, and whether the node is one. A missing node is false.
func (n *Node) Bool() (value, ok bool) {
	switch strings.ToLower(n.Text()) {
	case "true", "yes", "on":
		return true, true
	case "false", "no", "off":
		return false, true
	}
	return false, !n.Exists()
}

// Int returns the value of a whole number, and whether the node is one.
func (n *Node) Int() (int, bool) {
	value, err := strconv.Atoi(n.Text())
	return value, err == nil
}
