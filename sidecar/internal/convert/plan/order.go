package plan

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// JenkinsStartTime is when a build has started. BUILD_NUMBER begins at 1 again when the job of a branch is
// deleted and created again.
const JenkinsStartTime = "currentBuild.startTimeInMillis"

// runOrdinal returns a number that is higher for a newer run, and the same for all jobs and retries of a run.
// Those of GitHub and GitLab order all runs of a project. The others may only be compared within one
// pipeline, so their scopes name it: see SplitByPipeline.
func (s System) runOrdinal() Value {
	switch s {
	case GitHub: // each workflow has its own GITHUB_RUN_NUMBER, and workflows can share a group
		return Variable("GITHUB_RUN_ID")
	case GitLab: // the ids of child pipelines are not in the order of their commits, so a child replaces no run
		return Variable("CI_PIPELINE_ID")
	case Buildkite:
		return Variable("BUILDKITE_BUILD_NUMBER")
	case Azure:
		return Variable("BUILD_BUILDID")
	}
	return Value{Source: JenkinsStartTime}
}

func (l Lock) chooseOrdinal(s System) Value {
	if l.Ordinal.Source != "" {
		return l.Ordinal
	}
	return s.runOrdinal()
}

// canSupersede reports whether the lock can replace other requests. Such a lock always gets an ordinal,
// because an older run can reach its line after a newer one.
func (l Lock) canSupersede() bool { return l.ModeFrom != "" || l.Mode != lease.ModeQueue }

// SplitByPipeline returns the locks for scopes that unrelated pipelines share. The outer one replaces only
// runs that have the same values of pipeline. The inner one queues for the shared scopes. So a newer run of
// one service does not reject the deployment of another.
func (l Lock) SplitByPipeline(pipeline ...Value) []Lock {
	if !l.canSupersede() {
		return []Lock{l}
	}
	outer := Lock{Mode: l.Mode, Wait: l.Wait}
	for _, w := range l.Wants {
		name := Name{Type: "pipeline-" + w.Type, Parts: slices.Concat(w.Parts, pipeline)}
		outer.Wants = append(outer.Wants, Want{Name: name, At: w.At, Setting: w.Setting})
	}
	l.Mode = lease.ModeQueue
	return []Lock{outer, l}
}

// noteOrdinal says what the ordinal of a lock rejects, if it has one.
func (p *Plan) noteOrdinal(l Lock) {
	if l.canSupersede() {
		p.Notef(l.Wants[0].At, "--ordinal keeps an older run from replacing a newer one: once a line has succeeded on the scope, older runs exit with 117, also when they are run again; start a new run to roll back. "+
			"It orders runs and not commits, so an older commit can win if another pipeline starts its run late")
	}
}
