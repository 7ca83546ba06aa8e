package gitlab

import (
	"cmp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// Limits on expanding `extends` and `!reference`: the templates visited for one value, and the
// templates and list items visited for one pipeline.
const (
	maxLookups = 1000
	maxWork    = 20_000_000
)

// maxListDepth is how deep GitLab nests lists and `!reference` in a script or in rules.
const maxListDepth = 10

// globalDefaults are the keys of `default` that can also stand at the top level.
var globalDefaults = []string{"image", "services", "cache", "before_script", "after_script"}

// pipelineConfig is one pipeline: a file and all that it includes.
type pipelineConfig struct {
	plan       *plan.Plan
	names      []string                    // the top-level keys in their order
	entries    map[string][]*yamltree.Node // their values; a later one overrides
	conditions []plan.Position             // the `rules` of its includes
	child      bool                        // it is a child pipeline
	lookups    int
	work       int
	err        error
}

// topLevelValue returns the last definition of a top-level key, or nil.
func (c *pipelineConfig) topLevelValue(name string) *yamltree.Node {
	if all := c.entries[name]; len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}

// resolveValue returns the value below a top-level key, or nil. A null counts as a value, because it
// overrides what a template has.
func (c *pipelineConfig) resolveValue(name string, path ...string) *yamltree.Node {
	c.lookups = 0
	n := c.findInheritedValue(name, path)
	c.countWork(n)
	return n
}

// countWork counts the last lookup and the items of its result.
func (c *pipelineConfig) countWork(n *yamltree.Node) {
	c.work += 1 + c.lookups + len(n.List())
	if c.work > maxWork && c.err == nil {
		c.err = c.topLevelValue(c.names[0]).At.Errorf("the jobs have more than %d values when `extends` and `!reference` are expanded", maxWork)
	}
}

func (c *pipelineConfig) findInheritedValue(name string, path []string) *yamltree.Node {
	var parents *yamltree.Node
	for _, entry := range slices.Backward(c.entries[name]) {
		c.lookups += 1 + len(entry.Get("extends").List())
		if c.lookups > maxLookups && c.err == nil {
			c.err = entry.At.Errorf("%.100s: `extends` and `!reference` form a circle, or lead to too many templates", name)
		}
		if c.err != nil {
			return nil
		}
		if n := c.followPath(entry, path); n != nil {
			return n
		}
		parents = cmp.Or(parents, entry.Get("extends"))
	}
	for _, parent := range slices.Backward(parents.Texts()) {
		if c.entries[parent] == nil {
			c.plan.Notef(parents.At, "not converted: whatever %.100q sets, because none of the files has it", parent)
		}
		if n := c.findInheritedValue(parent, path); n != nil || c.err != nil {
			return n
		}
	}
	return nil
}

// followPath follows a path from a node, and each `!reference` on the way.
func (c *pipelineConfig) followPath(n *yamltree.Node, path []string) *yamltree.Node {
	switch {
	case n != nil && n.Tag == "!reference" && n.IsList() && len(n.List()) > 0:
		target := n.Texts()
		c.lookups += len(target)
		if c.entries[target[0]] == nil {
			c.plan.Notef(n.At, "not converted: whatever %.100q sets, because none of the files has it", target[0])
		}
		return c.findInheritedValue(target[0], append(target[1:], path...))
	case n == nil || len(path) == 0:
		return n
	}
	return c.followPath(n.Get(path[0]), path[1:])
}

// flattenList returns the items of a list, with those of the lists and references in it.
func (c *pipelineConfig) flattenList(list *yamltree.Node, depth int) (items []*yamltree.Node) {
	for _, item := range list.List() {
		switch {
		case c.err != nil:
			return nil
		case depth > maxListDepth || len(items) > yamltree.MaxNodes:
			c.err = item.At.Errorf("the list has lists and `!reference` more than %d deep, or too many items", maxListDepth)
		case item.Tag == "!reference" && item.IsList():
			c.lookups = 0
			target := c.followPath(item, nil)
			c.countWork(target)
			items = append(items, c.flattenList(target, depth+1)...)
		case item.IsList():
			c.countWork(item)
			items = append(items, c.flattenList(item, depth+1)...)
		default:
			items = append(items, item)
		}
	}
	return items
}

// jobNames returns the names of the jobs that run.
func (c *pipelineConfig) jobNames() []string {
	reserved := append([]string{"default", "include", "stages", "variables", "workflow", "spec"}, globalDefaults...)
	return slices.DeleteFunc(slices.Clone(c.names), func(name string) bool {
		return strings.HasPrefix(name, ".") || slices.Contains(reserved, name)
	})
}
