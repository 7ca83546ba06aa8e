package gitlab

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// knownJobKeys mean the same with a line as with a resource group, or the reader converts them.
var knownJobKeys = []string{
	"script", "before_script", "after_script", "stage", "tags", "variables", "rules", "only", "except", "when", "start_in", "manual_confirmation",
	"needs", "dependencies", "artifacts", "environment", "extends", "inherit", "allow_failure", "retry", "timeout", "parallel", "coverage",
	"id_tokens", "secrets", "identity", "interruptible", "resource_group", "image",
}

// readWork returns all that a job does while it holds its group.
func (c *pipelineConfig) readWork(job string) plan.Work {
	w := plan.Work{Runners: c.resolveWithDefault(job, "tags").Texts()}
	for _, key := range []string{"before_script", "script", "after_script"} {
		for _, command := range c.flattenList(c.resolveWithDefault(job, key), 0) {
			w.Commands = append(w.Commands, command.Text())
		}
	}
	keys := c.listUnknownKeys(job, map[string]bool{})
	keys = append(keys, c.listUnknownKeys("default", map[string]bool{})...)
	for _, key := range append(keys, "services", "cache") {
		if value := c.resolveWithDefault(job, key); len(value.List()) > 0 {
			w.Unknown = append(w.Unknown, key)
		}
	}
	w.InContainer = c.resolveWithDefault(job, "image").Exists()
	w.Deploys = c.isDeployment(job)
	if job == "pages" {
		w.Unwrapped = append(w.Unwrapped, "the deployment to GitLab Pages")
	}
	return w
}

// isDeployment is false for a job that only prepares, verifies or accesses its environment.
func (c *pipelineConfig) isDeployment(job string) bool {
	action := c.resolveValue(job, "environment", "action").Text()
	return c.resolveValue(job, "environment").Exists() && slices.Contains([]string{"", "start", "stop"}, action)
}

// listUnknownKeys lists the keys of a job and of its templates that are not in knownJobKeys.
func (c *pipelineConfig) listUnknownKeys(name string, seen map[string]bool) (keys []string) {
	if seen[name] {
		return nil
	}
	seen[name] = true
	for _, entry := range c.entries[name] {
		c.work += len(entry.Entries())
		keys = append(keys, entry.UnknownKeys(knownJobKeys)...)
		for _, parent := range entry.Get("extends").Texts() {
			keys = append(keys, c.listUnknownKeys(parent, seen)...)
		}
	}
	return keys
}

// resolveWithDefault returns the value of a job, or else the default that it inherits.
func (c *pipelineConfig) resolveWithDefault(job, key string) *yamltree.Node {
	own, inherit := c.resolveValue(job, key), c.resolveValue(job, "inherit", "default")
	if all, _ := inherit.Bool(); own.Exists() || inherit.Exists() && !all && !slices.Contains(inherit.Texts(), key) {
		return own
	}
	if slices.Contains(globalDefaults, key) {
		return cmp.Or(c.resolveValue("default", key), c.resolveValue(key))
	}
	return c.resolveValue("default", key)
}
