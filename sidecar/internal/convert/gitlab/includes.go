package gitlab

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// maxVariants limits the configs that the conditional includes of one pipeline give.
const maxVariants = 16

// sourceFile is a file with those that it includes.
type sourceFile struct {
	root     *yamltree.Node
	includes []include
	included bool
	child    bool // a job triggers it as a child pipeline
}

type include struct {
	file  *sourceFile
	rules *yamltree.Node // nil: it is always included
}

// parsePipelines returns the configs of each file that is a child pipeline, or that no other file includes.
func parsePipelines(p *plan.Plan, files []plan.File) ([]*pipelineConfig, error) {
	var all []*sourceFile
	for _, f := range files {
		docs, err := yamltree.Parse(f)
		if err != nil {
			return nil, err
		}
		if len(docs) == 0 || !docs[len(docs)-1].IsMap() {
			p.Notef(plan.Position{File: f.Name, Line: 1}, "not converted: the file is not a map of jobs")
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
			if s.included == included && (s.child || !reached[s]) {
				out = append(out, s.buildVariants(p, reached)...)
			}
		}
	}
	return out, nil
}

// resolveIncludes finds the files that s includes, and those that its jobs trigger.
func (s *sourceFile) resolveIncludes(p *plan.Plan, all []*sourceFile) {
	for _, entry := range s.root.Get("include").List() {
		for _, other := range s.findFiles(p, entry, all) {
			s.includes, other.included = append(s.includes, include{other, entry.Get("rules")}), true
		}
	}
	for _, job := range s.root.Entries() {
		for _, entry := range job.Get("trigger", "include").List() {
			for _, other := range s.findFiles(p, entry, all) {
				other.child = true
			}
		}
	}
}

// findFiles finds the files of one entry of `include` by the end of their path.
func (s *sourceFile) findFiles(p *plan.Plan, entry *yamltree.Node, all []*sourceFile) []*sourceFile {
	var out []*sourceFile
	for _, path := range cmp.Or(entry.Get("local"), entry.Get("file"), entry.Get("template"), entry.Get("remote"), entry.Get("component"), entry.Get("artifact"), entry).Texts() {
		found := slices.DeleteFunc(slices.Clone(all), func(other *sourceFile) bool {
			return other == s || !scope.Match("*/"+strings.TrimLeft(strings.TrimPrefix(path, "./"), "/"), "/"+filepath.ToSlash(other.root.At.File))
		})
		switch {
		case len(found) == 0:
			p.Notef(entry.At, "not converted: the included file %.200q; add it to the arguments, with a path that ends the same", path)
		case len(found) > 1 && !strings.Contains(path, "*"):
			p.Notef(entry.At, "not converted: the included file %.200q, because the paths of %d arguments end with it", path, len(found))
			continue
		}
		out = append(out, found...)
	}
	return out
}

// buildVariants returns the config of the pipeline that begins with s. Includes with `rules` that define
// the same key are taken for alternatives, and each gets a config without the others.
func (s *sourceFile) buildVariants(p *plan.Plan, reached map[*sourceFile]bool) []*pipelineConfig {
	var out []*pipelineConfig
	for preferred := []*sourceFile{nil}; len(out) < min(len(preferred), maxVariants); {
		c := &pipelineConfig{plan: p, entries: map[string][]*yamltree.Node{}, child: s.child}
		m := merger{config: c, seen: map[*sourceFile]bool{}, owners: map[string]*sourceFile{}}
		if first := preferred[len(out)]; first != nil {
			m.claimKeys(first)
		}
		m.mergeFile(s)
		for f := range m.seen {
			reached[f] = true
		}
		for _, f := range m.skipped {
			if !slices.Contains(preferred, f) {
				preferred = append(preferred, f)
			}
		}
		out = append(out, c)
	}
	return out
}

// merger merges the files of one variant.
type merger struct {
	config  *pipelineConfig
	seen    map[*sourceFile]bool
	owners  map[string]*sourceFile // the conditional file that defines each key
	skipped []*sourceFile
}

func (m *merger) mergeFile(s *sourceFile) {
	if m.seen[s] {
		return
	}
	m.seen[s] = true
	c := m.config
	for _, other := range s.includes {
		if other.rules != nil {
			c.conditions = append(c.conditions, other.rules.At)
			if !m.claimKeys(other.file) {
				m.skipped = append(m.skipped, other.file)
				continue
			}
		}
		m.mergeFile(other.file)
	}
	for _, entry := range s.root.Entries() {
		if c.entries[entry.Key] == nil {
			c.names = append(c.names, entry.Key)
		}
		c.entries[entry.Key] = append(c.entries[entry.Key], entry)
	}
}

// claimKeys records the keys of a conditional file, and reports whether no other one defines any of them.
func (m *merger) claimKeys(s *sourceFile) bool {
	if slices.ContainsFunc(s.root.Entries(), func(entry *yamltree.Node) bool { return cmp.Or(m.owners[entry.Key], s) != s }) {
		return false
	}
	for _, entry := range s.root.Entries() {
		if !slices.Contains([]string{"include", "variables", "stages"}, entry.Key) {
			m.owners[entry.Key] = s
		}
	}
	return true
}

// noteConditionalIncludes adds a note for each include with `rules`, if the pipeline has a lock.
func (c *pipelineConfig) noteConditionalIncludes() {
	hasLock := func(entry *yamltree.Node) bool {
		return entry.Get("resource_group") != nil || entry.Get("interruptible") != nil
	}
	if !slices.ContainsFunc(c.names, func(name string) bool { return slices.ContainsFunc(c.entries[name], hasLock) }) {
		return
	}
	for _, at := range c.conditions {
		c.plan.Notef(at, "the rules of this include are not evaluated: the lines are for a pipeline that has the file, without other conditional files that define the same keys; check the other cases")
	}
}
