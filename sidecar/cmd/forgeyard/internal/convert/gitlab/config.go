package gitlab

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/yamltree"
)

// Limits on expanding `extends` and `!reference`: the templates visited for one value, and the
// templates and list items visited for one pipeline.
const (
	maxLookups = 1000
	maxWork    = 20_000_000
)

// sourceFile is a file with those that it includes.
type sourceFile struct {
	root     *yamltree.Node
	includes []*sourceFile
	included bool
}

// pipelineConfig is one pipeline: a file and all that it includes.
type pipelineConfig struct {
	plan    *plan.Plan
	names   []string                    // the top-level keys in their order
	entries map[string][]*yamltree.Node // their values; a later one overrides
	lookups int
	work    int
	err     error
}

// parsePipelines returns a config for each file that no other file includes.
func parsePipelines(p *plan.Plan, files []plan.File) ([]*pipelineConfig, error) {
	var all []*sourceFile
	for _, f := range files {
		docs, err := yamltree.Parse(f)
		if err != nil {
			return nil, err
		}
		if len(docs) == 0 || !docs[len(docs)-1].IsMap() {
			p.Notef(plan.Place{File: f.Name, Line: 1}, "not converted: the file is not a map of jobs")
			continue
		}
		all = append(all, &sourceFile{root: docs[len(docs)-1]}) // a document before it is the header `spec`
	}
	for _, s := range all {
		s.resolveIncludes(p, all)
	}
	var out []*pipelineConfig
	reached := map[*sourceFile]bool{}
	for _, included := range []bool{false, true} { // files can include each other
		for _, s := range all {
			if s.included == included && !reached[s] {
				c := &pipelineConfig{plan: p, entries: map[string][]*yamltree.Node{}}
				c.mergeFile(s, map[*sourceFile]bool{}, reached)
				out = append(out, c)
			}
		}
	}
	return out, nil
}

// resolveIncludes finds the files that s includes by the end of their path.
func (s *sourceFile) resolveIncludes(p *plan.Plan, all []*sourceFile) {
	for _, include := range s.root.Get("include").List() {
		for _, path := range cmp.Or(include.Get("local"), include.Get("file"), include.Get("template"), include.Get("remote"), include.Get("component"), include).Texts() {
			found := false
			for _, other := range all {
				if other != s && scope.Match("*/"+strings.TrimLeft(strings.TrimPrefix(path, "./"), "/"), "/"+filepath.ToSlash(other.root.At.File)) {
					s.includes, other.included, found = append(s.includes, other), true, true
				}
			}
			if !found {
				p.Notef(include.At, "not converted: the included file %.200q; add it to the arguments, with a path that ends the same", path)
			}
		}
	}
}

func (c *pipelineConfig) mergeFile(s *sourceFile, seen, reached map[*sourceFile]bool) {
	if seen[s] {
		return
	}
	seen[s], reached[s] = true, true
	for _, other := range s.includes {
		c.mergeFile(other, seen, reached)
	}
	for _, entry := range s.root.Entries() {
		if c.entries[entry.Key] == nil {
			c.names = append(c.names, entry.Key)
		}
		c.entries[entry.Key] = append(c.entries[entry.Key], entry)
	}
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
	if c.work += c.lookups + len(n.List()); c.work > maxWork && c.err == nil {
		c.err = c.topLevelValue(c.names[0]).At.Errorf("the jobs have more than %d values when `extends` and `!reference` are expanded", maxWork)
	}
	return n
}

func (c *pipelineConfig) findInheritedValue(name string, path []string) *yamltree.Node {
	var parents *yamltree.Node
	for _, entry := range slices.Backward(c.entries[name]) {
		if c.lookups += 1 + len(entry.Get("extends").List()); c.lookups > maxLookups && c.err == nil {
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

// jobNames returns the names of the jobs that run.
func (c *pipelineConfig) jobNames() []string {
	reserved := []string{"default", "include", "stages", "variables", "workflow", "spec", "image", "services", "cache", "before_script", "after_script"}
	return slices.DeleteFunc(slices.Clone(c.names), func(name string) bool {
		return strings.HasPrefix(name, ".") || slices.Contains(reserved, name)
	})
}
