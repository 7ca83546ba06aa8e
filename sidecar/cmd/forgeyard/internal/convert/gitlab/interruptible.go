package gitlab

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/yamltree"
)

// buildInterruptLocks returns, for each job that a newer pipeline cancels, the lock that does the same.
func (c *pipelineConfig) buildInterruptLocks() map[string][]plan.Lock {
	onNewCommit := cmp.Or(c.resolveValue("workflow", "auto_cancel", "on_new_commit").Text(), "conservative")
	c.noteRulesSettingKey(c.resolveValue("workflow", "rules"), "auto_cancel")
	if onNewCommit == "none" {
		return nil
	}
	// In the mode conservative, a pipeline is not cancelled once a job has started that is not interruptible.
	stages := c.stagePositions()
	stage := func(job string) int { return stages[cmp.Or(c.resolveValue(job, "stage").Text(), "test")] }
	settings, protector := map[string]*yamltree.Node{}, ""
	for _, name := range c.jobNames() {
		c.noteRulesSettingKey(c.resolveValue(name, "rules"), "interruptible")
		if settings[name] = c.interruptibleSetting(name); settings[name] == nil && onNewCommit == "conservative" && (protector == "" || stage(name) < stage(protector)) {
			protector = name
		}
	}
	out := map[string][]plan.Lock{}
	for name, setting := range settings {
		switch {
		case setting == nil:
		case protector != "" && stage(protector) <= stage(name):
			c.plan.Notef(setting.At, "not converted from the stage of job %.100s on: that job is not interruptible, and GitLab cancels no job after it has started", protector)
		case c.resolveValue(name, "trigger").Exists():
			c.plan.Notef(c.topLevelValue(name).At, "interruptible is not converted: job %.100s triggers a pipeline, and has no command to wrap", name)
		default:
			c.plan.Notef(setting.At, "a newer pipeline stops an interruptible job only when it starts the same job; running an older job again is refused after a newer one has succeeded")
			out[name] = []plan.Lock{newCancelPreviousLock(setting.At)}
		}
	}
	return out
}

// interruptibleSetting returns the setting that makes a job interruptible, or nil.
func (c *pipelineConfig) interruptibleSetting(job string) *yamltree.Node {
	setting, inherit := c.resolveValue(job, "interruptible"), c.resolveValue(job, "inherit", "default")
	if all, _ := inherit.Bool(); !setting.Exists() && (all || !inherit.Exists() || slices.Contains(inherit.Texts(), "interruptible")) {
		setting = c.resolveValue("default", "interruptible")
	}
	on, ok := setting.Bool()
	if !ok {
		c.plan.Notef(setting.At, "not converted: interruptible %.40q is neither true nor false", setting.Text())
	}
	if !on {
		return nil
	}
	return setting
}

// noteRulesSettingKey adds a note for each rule that sets the key.
func (c *pipelineConfig) noteRulesSettingKey(rules *yamltree.Node, key string) {
	for _, rule := range rules.List() {
		if setting := rule.Get(key); setting.Exists() {
			c.plan.Notef(setting.At, "not converted: %s in a rule; the value outside the rules counts", key)
		}
	}
}

// stagePositions returns the position of each stage.
func (c *pipelineConfig) stagePositions() map[string]int {
	names := c.resolveValue("stages").Texts()
	if len(names) == 0 {
		names = []string{"build", "test", "deploy"}
	}
	out := map[string]int{}
	for i, name := range names {
		out[name] = i
	}
	out[".pre"], out[".post"] = -1, len(names)
	return out
}

// newCancelPreviousLock returns the lock of one job for one branch or merge request. CI_JOB_NAME
// distinguishes the copies of a parallel job.
func newCancelPreviousLock(at plan.Place) plan.Lock {
	ref := plan.Value{Pieces: []string{"", ""}, Word: `"${CI_MERGE_REQUEST_REF_PATH:-$CI_COMMIT_REF_NAME}"`}
	name := plan.Name{Type: "job", Parts: []plan.Value{plan.Variable("CI_PROJECT_PATH"), ref, plan.Variable("CI_JOB_NAME")}}
	return plan.Lock{Wants: []plan.Want{{Name: name, At: at, Setting: "interruptible"}}, Mode: lease.ModeCancelPrevious, Ordinal: `"$CI_PIPELINE_ID"`}
}
