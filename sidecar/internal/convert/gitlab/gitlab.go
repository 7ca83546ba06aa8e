package gitlab

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// ProcessModes holds the process mode of each resource group by its name, as the file has it. The
// empty name stands for all others.
type ProcessModes map[string]string

// Set reads "mode" or "group=mode".
func (m ProcessModes) Set(text string) error {
	at := strings.LastIndex(text, "=")
	group, mode := text[:max(at, 0)], text[at+1:]
	if known := []string{"unordered", "oldest_first", "newest_first", "newest_ready_first"}; !slices.Contains(known, mode) {
		return fmt.Errorf("must read mode or group=mode, with one of the modes %s", strings.Join(known, ", "))
	}
	m[group] = mode
	return nil
}

// Read adds the jobs of the files to the plan.
func Read(p *plan.Plan, files []plan.File, modes ProcessModes) error {
	all, err := parsePipelines(p, files)
	if err != nil {
		return err
	}
	named := map[string]bool{"": true}
	for _, c := range all {
		r := reader{pipelineConfig: c, modes: modes, jobsByGroup: map[string]int{}}
		if err := r.readJobs(); err != nil {
			return err
		}
		for group := range r.jobsByGroup {
			named[group] = true
		}
	}
	for group := range modes {
		if !named[group] {
			return fmt.Errorf("--process-mode: no job has the resource group %q; write its name as the file does", group)
		}
	}
	return nil
}

// reader reads the jobs of one pipeline.
type reader struct {
	*pipelineConfig
	modes       ProcessModes
	jobsByGroup map[string]int // jobs per resource group; a parallel job counts twice
}

func (r *reader) readJobs() error {
	r.noteConditionalIncludes()
	used := map[plan.Position]bool{}
	for _, name := range r.jobNames() {
		if group := r.resolveValue(name, "resource_group"); group.Exists() {
			used[group.At] = true
			r.jobsByGroup[group.Text()]++
			if r.resolveValue(name, "parallel").Exists() {
				r.jobsByGroup[group.Text()]++
			}
		}
	}
	stops := r.buildInterruptLocks()
	for _, name := range r.jobNames() {
		if err := r.readJob(name, stops[name]); err != nil {
			return err
		}
	}
	r.noteUnusedGroups(used)
	return r.err
}

// noteUnusedGroups adds a note for each resource_group that no job has, at any depth.
func (r *reader) noteUnusedGroups(used map[plan.Position]bool) {
	for _, name := range r.names {
		for n := range r.topLevelValue(name).All() {
			isValue := n.Key == "variables" || n.Key == "inputs"
			if group := n.Get("resource_group"); group.Exists() && !used[group.At] && group.Tag != "!reference" && !isValue {
				r.plan.Notef(group.At, "not converted: no job takes its resource_group from %.100s", name)
			}
		}
	}
}

// lateVariable gets its value after GitLab has expanded resource_group.
var lateVariable = regexp.MustCompile(`\bCI_(PIPELINE_(ID|URL)|JOB_(ID|URL|TOKEN|STARTED_AT)|ENVIRONMENT_URL)\b`)

func (r *reader) readJob(name string, stop []plan.Lock) error {
	j := plan.Job{At: r.topLevelValue(name).At, Title: fmt.Sprintf("job %.100s", name), Locks: stop}
	group := r.resolveValue(name, "resource_group")
	if stop != nil || group.Exists() {
		j.Work = r.readWork(name)
	}
	if !group.Exists() {
		r.plan.Add(j)
		return r.err
	}
	text, err := group.Name()
	if err != nil {
		return err
	}
	if variable := lateVariable.FindString(text); variable != "" {
		r.plan.Notef(group.At, "GitLab does not expand %s in resource_group, and the line does, so it gets another group", variable)
	}
	l := plan.Lock{
		Mode: r.leaseModeForGroup(group),
		Wants: []plan.Want{{
			Type: "group", Parts: []plan.Value{plan.Variable("CI_PROJECT_PATH"), parseValue(text)},
			At:      group.At,
			Setting: "resource_group",
		}},
	}
	if r.resolveValue(name, "trigger").Exists() {
		r.addTriggerJob(name, j, l)
		return r.err
	}
	j.Locks = append(j.Locks, l)
	r.plan.Add(j)
	return r.err
}

// addTriggerJob adds a job that holds its group while another pipeline runs.
func (r *reader) addTriggerJob(name string, j plan.Job, l plan.Lock) {
	whens := []string{r.resolveValue(name, "when").Text()}
	for _, rule := range r.flattenList(r.resolveValue(name, "rules"), 0) {
		whens = append(whens, rule.Get("when").Text())
	}
	switch {
	case r.resolveValue(name, "parallel").Exists():
		r.plan.LeaveOutLockf(j.At, "%s triggers several pipelines; move resource_group into their jobs, and convert those", j.Title)
	case !slices.Contains([]string{"depend", "mirror"}, r.resolveValue(name, "trigger", "strategy").Text()):
		r.plan.LeaveOutLockf(j.At, "%s does not wait for the pipeline that it triggers, so its group does not cover that; set trigger:strategy", j.Title)
	case slices.ContainsFunc(whens, func(when string) bool { return when != "" && when != "on_success" && when != "never" }):
		r.plan.LeaveOutLockf(j.At, "%s triggers a pipeline and has `when`, so a job before it could keep the scope in vain; move resource_group into the jobs of that pipeline", j.Title)
	case r.cancelsOnFailure():
		r.plan.LeaveOutLockf(j.At, "with on_job_failure, a failure cancels the job that would give the scope of %s back; move resource_group into the jobs of the triggered pipeline", j.Title)
	default:
		r.plan.AddSpan(plan.Span{
			At:      j.At,
			Title:   j.Title,
			Locks:   []plan.Lock{l},
			Lineage: plan.Value{Word: fmt.Sprintf(`"gitlab-$CI_PIPELINE_ID-%d"`, j.At.Line)},
			First:   "a new job that " + j.Title + " needs, with the same `stage`, `needs`, `rules` and `variables`",
			Last:    "a new job that needs " + j.Title + ", with the same `stage`, `rules` and `variables`, and `when: always`",
		}, []plan.Member{{Job: j, Opaque: true}})
	}
}

// cancelsOnFailure reports whether a failed job can cancel the rest of its pipeline.
func (r *reader) cancelsOnFailure() bool {
	settings := []*yamltree.Node{r.resolveValue("workflow", "auto_cancel", "on_job_failure")}
	for _, rule := range r.flattenList(r.resolveValue("workflow", "rules"), 0) {
		settings = append(settings, rule.Get("auto_cancel", "on_job_failure"))
	}
	return slices.ContainsFunc(settings, func(n *yamltree.Node) bool { return n.Exists() && n.Text() != "none" })
}

// leaseModeForGroup returns the mode that is closest to the process mode of a group.
func (r *reader) leaseModeForGroup(group *yamltree.Node) lease.Mode {
	switch mode := cmp.Or(r.modes[group.Text()], r.modes[""]); {
	case mode == "unordered":
	case mode == "":
		r.plan.Notef(group.At, "the file does not have the process mode of the group, so unordered is assumed; --process-mode sets it")
	case mode == "oldest_first":
		r.plan.Notef(group.At, "oldest_first waits for the jobs of older pipelines that are not ready; Forgeyard serves jobs in the order in which they ask")
	case r.child:
		r.plan.Notef(group.At, "%s is not converted in a child pipeline, because the children of one commit would replace each other; they run in the order in which they ask", mode)
	case r.jobsByGroup[group.Text()] > 1:
		r.plan.Notef(group.At, "%s is not converted, because jobs of one pipeline share the group and would replace each other; they run in the order in which they ask", mode)
	default:
		r.plan.Notef(group.At, "%s runs the older jobs afterwards, unless they are outdated deployments; mode latest ends them with exit code 114", mode)
		return lease.ModeLatest
	}
	return lease.ModeQueue
}

// parseValue splits a name at $NAME, ${NAME}, %NAME% and $[[ inputs ]]. The shell of the job reads
// the variables itself, so that GitLab does not expand their values again.
func parseValue(text string) plan.Value {
	var variables []string
	inputs := false
	v := plan.SplitAtExpressions(text, func(rest string) int {
		if n := plan.EnclosedLength(rest, "$[[", "]]"); n > 0 {
			inputs = true
			return n
		}
		name, n := parseLeadingVariable(rest)
		if n > 0 {
			variables = append(variables, name)
		}
		return n
	})
	if inputs || v.IsLiteral() || !plan.IsPlainShellWord("x"+strings.ReplaceAll(strings.Join(v.Pieces, ""), " ", "")) {
		return v
	}
	v.Word = `"` + v.Pieces[0]
	for i, name := range variables {
		v.Word += "${" + name + "}" + v.Pieces[i+1]
	}
	v.Word += `"`
	return v
}

// parseLeadingVariable returns the name and the length of the variable at the start of text.
func parseLeadingVariable(text string) (string, int) {
	for _, form := range [][2]string{{"${", "}"}, {"$", ""}, {"%", "%"}} {
		rest, ok := strings.CutPrefix(text, form[0])
		if !ok {
			continue
		}
		if n := plan.WordLength(rest); n > 0 && (rest[0] < '0' || rest[0] > '9') && strings.HasPrefix(rest[n:], form[1]) {
			return rest[:n], len(form[0]) + n + len(form[1])
		}
	}
	return "", 0
}
