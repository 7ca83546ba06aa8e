package jenkins

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// Read adds the locks of Jenkinsfiles to the plan. Files that end in .yaml or .yml are configuration
// as code, and declare resources.
func Read(p *plan.Plan, files []plan.File) error {
	r := &reader{plan: p, pools: newPools()}
	var scripts []plan.File
	for _, f := range files {
		if ext := strings.ToLower(filepath.Ext(f.Name)); ext != ".yaml" && ext != ".yml" {
			scripts = append(scripts, f)
		} else if err := r.pools.readDeclaredResources(p, f); err != nil {
			return err
		}
	}
	for _, f := range scripts {
		tokens, err := tokenizeGroovy(f)
		if err != nil {
			return err
		}
		before := len(p.Jobs)
		if err := r.readStepsRecursively(tokens, region{title: "the build"}); err != nil {
			return err
		}
		if len(p.Jobs) > before {
			noteOverriddenVariables(p, tokens)
		}
	}
	return r.pools.addPoolsToPlan(p)
}

type reader struct {
	plan  *plan.Plan
	pools *pools
}

// region is the build or a stage.
type region struct {
	title string
	// stages, milestones and work describe its steps, for the locks in its options.
	stages, milestones int
	work               plan.Work
	conditional        bool    // it is the body of an if or an else
	agent              []token // what chooses the machine or container of its steps
}

func (in region) newInnerRegion(title string, body []token) region {
	out := region{title: title, agent: in.agent, stages: countStepCalls(body, "stage"), milestones: countStepCalls(body, "milestone")}
	addWork(&out.work, body)
	return out
}

// readStepsRecursively reads the steps among tokens, at any depth.
func (r *reader) readStepsRecursively(tokens []token, in region) error {
	in.agent = findAgent(tokens, in.agent)
	inner := in // for the next body
	for i, t := range tokens {
		if c, ok := parseCallAt(tokens, i); ok {
			if err := r.readStep(c, in); err != nil {
				return err
			}
			if c.hasBody && t.hasSource("stage") {
				inner = in.newInnerRegion(fmt.Sprintf("stage %.60s", parseNamedArguments(c.arguments, "name")["name"].sourceText()), c.body)
			} else if c.hasBody && t.hasSource("pipeline") {
				inner = in.newInnerRegion(in.title, c.body)
			} else if c.hasBody && (t.hasSource("if") || t.hasSource("else")) {
				inner.conditional = true
			} else if c.hasBody && t.hasSource("node") {
				inner.agent = c.arguments
			}
		} else {
			r.readNonStepToken(tokens, i)
		}
		if slices.ContainsFunc(containerSteps, t.hasSource) {
			if c, _ := parseCallAt(tokens[i:], 0); c.hasBody { // inside is a method of an image
				inner.agent = tokens[i : i+1]
			}
		}
		around := in
		if t.opensWith('{') {
			around, inner = inner, in
		}
		if err := r.readStepsRecursively(t.inner, around); err != nil {
			return err
		}
	}
	return nil
}

// readNonStepToken reads a token that is not a step call: the class of a job property, or a method
// named lock that may still be the Jenkins step.
func (r *reader) readNonStepToken(tokens []token, i int) {
	t := tokens[i]
	if t.hasSource("lock") && i > 0 && tokens[i-1].hasSource(".") {
		if c, _ := parseCallAt(tokens[i:], 0); c.hasBody && len(c.arguments) > 0 {
			r.plan.LeaveOutLockf(t.at, "this lock is a method of another object; if it is the step of Jenkins, write script.lock")
		}
	}
	if t.kind != text {
		return
	}
	if strings.Contains(t.source, "DisableConcurrentBuildsJobProperty") {
		r.readDisableConcurrentBuilds(call{name: t})
	}
	for _, class := range []string{"ThrottleJobProperty", "RequiredResourcesProperty", "BuildBlockerProperty"} {
		if strings.Contains(t.source, class) {
			r.plan.LeaveOutLockf(t.at, "%s", class)
		}
	}
}

func (r *reader) readStep(c call, in region) error {
	switch c.name.source {
	case "lock":
		if c.hasBody {
			in = in.newInnerRegion("the lock in "+in.title, c.body)
		}
		addAgent(&in.work, in.agent)
		if readsVariables(c.arguments) && countStepCalls(c.body, "node", "withEnv", "stage") > 0 {
			in.work.Unknown = append(in.work.Unknown, "a block that can change the variables in its name")
		}
		return r.readLockStep(c, in)
	case "disableConcurrentBuilds":
		if in.conditional {
			r.plan.Notef(c.name.at, "disableConcurrentBuilds depends on a condition; give its lines the same one")
		}
		r.readDisableConcurrentBuilds(c)
	case "stage":
		if parseNamedArguments(c.arguments, "name")["concurrency"] != nil {
			r.plan.LeaveOutLockf(c.name.at, "the concurrency of a stage; write it as a lock")
		}
	case "milestone":
		r.plan.Notef(c.name.at, "not converted: a milestone also aborts older builds that wait for no lock; --ordinal refuses them")
	case "updateLock", "rateLimitBuilds":
		r.plan.Notef(c.name.at, "not converted: %s", c.name.source)
	case "throttle", "throttleJobProperty", "lockableResources", "buildBlocker":
		r.plan.LeaveOutLockf(c.name.at, "%s", c.name.source)
	}
	return nil
}

// addRegionLock adds a lock around a region. One `forgeyard run` covers a single stage.
func (r *reader) addRegionLock(at plan.Position, l plan.Lock, in region) {
	locks := l.SplitByPipeline(plan.Variable("JOB_NAME"), plan.Literal(strconv.Itoa(at.Line))) // a milestone orders the builds of one job at one place
	if in.stages < 2 || l.SkipIfBusy {
		r.plan.Add(plan.Job{At: at, Title: in.title, Locks: locks, Work: in.work})
		return
	}
	r.plan.Notef(at, "if parallel branches of one build reach this lock, add their names to --lineage; lines with one lineage count as one pipeline")
	s := newBuildSpan(at, in.title, locks...)
	// Two locks of one build exclude each other. The jobs a/b and a-b have the same BUILD_TAG, and can share a resource.
	s.Lineage = plan.Value{Source: fmt.Sprintf(`"${env.BUILD_TAG}-%d-${%s}"`, at.Line, plan.JenkinsStartTime)}
	r.plan.AddSpan(s, []plan.Member{{Repeats: true}})
}

func (r *reader) readDisableConcurrentBuilds(c call) {
	at, job := c.name.at, plan.Variable("JOB_NAME")
	w := plan.Want{Type: "job", Parts: []plan.Value{job}, At: at, Setting: "disableConcurrentBuilds"}
	s := newBuildSpan(at, "the build", plan.Lock{Wants: []plan.Want{w}, Mode: lease.ModeQueue})
	stages := plan.Member{At: at, Title: "the command of each stage", Work: plan.Work{Commands: []string{plan.Placeholder}}, Repeats: true}
	if r.readBoolArgument(parseNamedArguments(c.arguments, "abortPrevious"), "abortPrevious") {
		w.Name, w.Setting = plan.Name{Type: "stage", Parts: []plan.Value{job, plan.Variable("STAGE_NAME")}}, "abortPrevious"
		s.Locks[0].Mode = lease.ModeCancelPrevious
		stages.Stop = &plan.Lock{Wants: []plan.Want{w}, Mode: lease.ModeCancelPrevious}
		r.plan.Notef(at, "a newer build stops only the shell steps that have the line; stages that run at the same time need different names, or they cancel each other; this includes the cells of a matrix")
	} else {
		r.plan.Notef(at, "Jenkins merges waiting builds that have the same parameters; now each of them starts, waits on an agent, and runs")
	}
	r.plan.AddSpan(s, []plan.Member{stages})
}

func newBuildSpan(at plan.Position, title string, locks ...plan.Lock) plan.Span {
	return plan.Span{
		At:      at,
		Title:   title,
		Locks:   locks,
		Lineage: plan.Variable("BUILD_TAG"),
		First:   "a new first step of " + title,
		Last:    "a new last step of " + title + ", in `post { always }` or `finally`",
	}
}

// readBoolArgument treats a value that is only known in a build as false, and adds a note.
func (r *reader) readBoolArgument(arguments map[string]expression, name string) bool {
	e := arguments[name]
	if e != nil && e.sourceText() != "true" && e.sourceText() != "false" {
		r.plan.Notef(e[0].at, "%s is only known in a build, so false is assumed", name)
	}
	return e.sourceText() == "true"
}

// readIntArgument returns otherwise for a value that is only known in a build, and adds a note.
func (r *reader) readIntArgument(arguments map[string]expression, name string, otherwise int) int {
	e := arguments[name]
	n, ok := e.parseInt()
	if e != nil && !ok {
		r.plan.Notef(e[0].at, "%s is only known in a build, so %d is assumed", name, otherwise)
		return otherwise
	}
	return n
}
