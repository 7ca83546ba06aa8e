package gitlab

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// buildInterruptLocks returns, for each job that a newer pipeline cancels, the lock that does the same.
func (c *pipelineConfig) buildInterruptLocks() map[string][]plan.Lock {
	mode := c.readAutoCancelMode()
	if mode == "none" {
		return nil
	}
	settings := map[string]*yamltree.Node{}
	var uninterruptible []string
	for _, name := range c.jobNames() {
		if setting := c.interruptibleSetting(name); setting != nil {
			settings[name] = setting
		} else if mode == "conservative" {
			uninterruptible = append(uninterruptible, name)
		}
	}
	protectors, out := c.findProtectors(uninterruptible, settings), map[string][]plan.Lock{}
	for name, setting := range settings {
		switch {
		case c.child:
			c.plan.Notef(setting.At, "not converted: interruptible in a child pipeline, because the children of one commit would stop each other; leave it in the file")
		case protectors[name] != "":
			c.plan.Notef(setting.At, "not converted for jobs that can run after job %.100s has started: that job is not interruptible, so GitLab cancels no job from then on; leave the setting in the file, or set on_new_commit: interruptible", protectors[name])
		case c.resolveValue(name, "trigger").Exists():
			c.plan.Notef(c.topLevelValue(name).At, "interruptible is not converted: job %.100s triggers a pipeline, and has no command to wrap", name)
		default:
			c.plan.Notef(setting.At, "a newer pipeline with the same ref and source stops an interruptible job when it starts the same job, even for the same commit; so do not use the line in a file that is triggered as a child")
			out[name] = []plan.Lock{newCancelPreviousLock(setting.At)}
		}
	}
	return out
}

// readAutoCancelMode returns workflow:auto_cancel:on_new_commit. A mode that is only known in a run is "none".
func (c *pipelineConfig) readAutoCancelMode() string {
	setting := c.resolveValue("workflow", "auto_cancel", "on_new_commit")
	mode := cmp.Or(setting.Text(), "conservative")
	if !slices.Contains([]string{"conservative", "interruptible", "none"}, mode) {
		c.plan.Notef(setting.At, "not converted: interruptible, because on_new_commit %.40q is not conservative, interruptible or none", mode)
		return "none"
	}
	for _, rule := range c.flattenList(c.resolveValue("workflow", "rules"), 0) {
		if setting := rule.Get("auto_cancel", "on_new_commit"); setting.Exists() {
			c.plan.Notef(setting.At, "not converted: interruptible, because on_new_commit depends on a rule; leave both in the file")
			mode = "none"
		}
	}
	return mode
}

// interruptibleSetting returns the setting that makes a job interruptible in every pipeline, or nil.
func (c *pipelineConfig) interruptibleSetting(job string) *yamltree.Node {
	for _, rule := range c.flattenList(c.resolveValue(job, "rules"), 0) {
		if setting := rule.Get("interruptible"); setting.Exists() {
			c.plan.Notef(setting.At, "not converted: interruptible in a rule, so the job counts as not interruptible; leave it in the file")
			return nil
		}
	}
	setting := c.resolveWithDefault(job, "interruptible")
	on, ok := setting.Bool()
	if !ok {
		c.plan.Notef(setting.At, "not converted: interruptible %.40q is neither true nor false", setting.Text())
	}
	if !on {
		return nil
	}
	return setting
}

// findProtectors returns, for each of jobs, an uninterruptible job that can start before it has ended.
func (c *pipelineConfig) findProtectors(uninterruptible []string, jobs map[string]*yamltree.Node) map[string]string {
	positions := c.stagePositions()
	open := map[string]int{}
	out := map[string]string{}
	stage := func(job string) int { return positions[cmp.Or(c.resolveValue(job, "stage").Text(), "test")] }
	for name := range jobs {
		open[name] = stage(name)
	}
	for _, protector := range uninterruptible {
		c.work += len(open)
		if len(open) == 0 || c.err != nil {
			break
		}
		needed, firstOpenStage := c.listNeededJobs(protector, stage)
		for name, position := range open {
			if !needed[name] && position >= firstOpenStage {
				out[name] = protector
				delete(open, name)
			}
		}
	}
	return out
}

// listNeededJobs returns what has ended when a job starts: the jobs that it needs, and all stages before a position.
func (c *pipelineConfig) listNeededJobs(job string, stage func(string) int) (needed map[string]bool, firstOpenStage int) {
	needed, firstOpenStage = map[string]bool{}, -1
	for open := []string{job}; len(open) > 0; open = open[1:] {
		if slices.ContainsFunc(c.flattenList(c.resolveValue(open[0], "rules"), 0), func(rule *yamltree.Node) bool { return rule.Get("needs") != nil }) {
			continue
		}
		needs := c.resolveValue(open[0], "needs")
		if !needs.Exists() {
			firstOpenStage = max(firstOpenStage, stage(open[0]))
		}
		for _, need := range c.flattenList(needs, 0) {
			name := cmp.Or(need.Get("job"), need).Text()
			if needed[name] || c.entries[name] == nil || need.Get("project") != nil || need.Get("pipeline") != nil {
				continue
			}
			needed[name] = true
			if optional, _ := need.Get("optional").Bool(); !optional { // if it is absent, so are its own needs
				open = append(open, name)
			}
		}
	}
	return needed, firstOpenStage
}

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
// distinguishes the copies of a parallel job. CI_PIPELINE_SOURCE keeps a schedule or a manual pipeline
// from stopping the pipeline of the same commit.
func newCancelPreviousLock(at plan.Position) plan.Lock {
	ref := plan.Value{Pieces: []string{"", ""}, Word: `"${CI_MERGE_REQUEST_REF_PATH:-$CI_COMMIT_REF_NAME}"`}
	name := plan.Name{Type: "job", Parts: []plan.Value{plan.Variable("CI_PROJECT_PATH"), ref, plan.Variable("CI_JOB_NAME"), plan.Variable("CI_PIPELINE_SOURCE")}}
	return plan.Lock{Wants: []plan.Want{{Name: name, At: at, Setting: "interruptible"}}, Mode: lease.ModeCancelPrevious}
}
