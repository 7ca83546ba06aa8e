package azure

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// sourceFile is a pipeline or a template.
type sourceFile struct {
	root *yamltree.Node
	uses []templateUse
	used bool
	// inherited has the lockBehavior of each place that uses the file, and nil for a place without one.
	inherited []*yamltree.Node
}

// templateUse is a reference to a template of stages or jobs.
type templateUse struct {
	file     *sourceFile
	behavior *yamltree.Node // of the stage around the reference, or nil
}

// resolveTemplates passes each lockBehavior on to the templates below it.
func (r reader) resolveTemplates(all []*sourceFile) {
	for _, f := range all {
		r.resolveTemplate(f, f.root.Get("extends"), nil, all)
		for _, s := range append(flattenTemplateList(stageList(f.root), listItem{}), listItem{Node: f.root}) {
			r.resolveTemplate(f, s.Node, nil, all)
			for _, job := range flattenTemplateList(s.Get("jobs"), listItem{}) {
				r.resolveTemplate(f, job.Node, s.Get("lockBehavior"), all)
			}
		}
	}
	for _, f := range all {
		if !f.used {
			f.inherit(nil)
		}
	}
}

// resolveTemplate finds the file that n refers to, if it refers to one. A path is relative to the file
// that has it, unless it begins with a slash or names a repository.
func (r reader) resolveTemplate(from *sourceFile, n, behavior *yamltree.Node, all []*sourceFile) {
	template := n.Get("template")
	if !template.Exists() {
		return
	}
	name, repository, _ := strings.Cut(template.Text(), "@")
	found := slices.DeleteFunc(slices.Clone(all), func(f *sourceFile) bool {
		file := filepath.ToSlash(f.root.At.File)
		if repository != "" || strings.HasPrefix(name, "/") {
			return !strings.HasSuffix("/"+file, path.Join("/", name))
		}
		return file != path.Join(path.Dir(filepath.ToSlash(template.At.File)), name)
	})
	if len(found) != 1 {
		r.plan.Notef(template.At, "not converted here: the template %.200q; add its file to the arguments once, if it has stages or deployments", template.Text())
		return
	}
	found[0].used, from.uses = true, append(from.uses, templateUse{found[0], behavior})
}

func (f *sourceFile) inherit(behavior *yamltree.Node) {
	if slices.Contains(f.inherited, behavior) {
		return
	}
	f.inherited = append(f.inherited, behavior)
	for _, use := range f.uses {
		use.file.inherit(cmp.Or(use.behavior, f.root.Get("lockBehavior"), behavior))
	}
}

// inheritedBehavior returns the lockBehavior of the places that use a template. If they differ, it
// returns one that drops no deployment.
func (r reader) inheritedBehavior(f *sourceFile) *yamltree.Node {
	var chosen *yamltree.Node
	for _, behavior := range f.inherited {
		if chosen == nil || isRunLatest(chosen) && behavior != nil {
			chosen = behavior
		}
	}
	if !isRunLatest(chosen) && slices.ContainsFunc(f.inherited, isRunLatest) {
		r.plan.Notef(f.root.At, "the template is used with runLatest too, and has one line for each job, so the lockBehavior at %s counts", chosen.At)
	}
	return chosen
}

func isRunLatest(behavior *yamltree.Node) bool {
	return !behavior.Exists() || strings.EqualFold(behavior.Text(), "runLatest")
}
