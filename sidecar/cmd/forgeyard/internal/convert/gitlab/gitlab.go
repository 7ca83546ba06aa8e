package gitlab

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/yamltree"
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
	used := map[plan.Place]bool{}
	for _, name := range r.jobNames() {
		if group := r.resolveValue(name, "resource_group"); group.Exists() {
			used[group.At] = true
			if r.jobsByGroup[group.Text()]++; r.resolveValue(name, "parallel").Exists() {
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
	for _, name := range r.names {
		if group := r.topLevelValue(name).Get("resource_group"); group.Exists() && !used[group.At] && group.Tag != "!reference" {
			r.plan.Notef(group.At, "not converted: no job takes its resource_group from %.100s", name)
		}
	}
	return r.err
}

func (r *reader) readJob(name string, stop []plan.Lock) error {
	j := plan.Job{At: r.topLevelValue(name).At, Title: fmt.Sprintf("job %.100s", name), Locks: stop}
	group := r.resolveValue(name, "resource_group")
	if !group.Exists() {
		r.plan.Add(j)
		return r.err
	}
	text, err := group.Name()
	if err != nil {
		return err
	}
	l := plan.Lock{Mode: r.leaseModeForGroup(group), Wants: []plan.Want{{
		Name: plan.Name{Type: "group", Parts: []plan.Value{plan.Variable("CI_PROJECT_PATH"), parseValue(text)}}, At: group.At, Setting: "resource_group",
	}}}
	if !r.resolveValue(name, "trigger").Exists() {
		j.Locks = append(j.Locks, l)
		r.plan.Add(j)
		r.plan.NoteCommands(j, r.countCommands(name))
		return r.err
	}
	r.addTriggerJob(name, j, l)
	return r.err
}

// countCommands counts all that a job runs while it holds its group.
func (r *reader) countCommands(job string) int {
	n := len(r.resolveValue(job, "script").List())
	for _, key := range []string{"before_script", "after_script"} {
		n += len(cmp.Or(r.resolveValue(job, key), r.resolveValue("default", key), r.resolveValue(key)).List())
	}
	return n
}

// addTriggerJob adds a job that holds its group while another pipeline runs.
func (r *reader) addTriggerJob(name string, j plan.Job, l plan.Lock) {
	if r.resolveValue(name, "parallel").Exists() {
		r.plan.Notef(j.At, "not converted: %s triggers several pipelines; move resource_group into their jobs, and convert those", j.Title)
		return
	}
	r.plan.AddSpan(plan.Span{
		At: j.At, Title: j.Title, Locks: []plan.Lock{l}, Lineage: fmt.Sprintf(`"gitlab-$CI_PIPELINE_ID-%d"`, j.At.Line),
		First: "a new job that " + j.Title + " needs, with the same `rules`", Last: "a new job that needs " + j.Title + ", with `when: always`",
	}, []plan.Member{{Job: j, Opaque: true}})
}

// leaseModeForGroup returns the mode that is closest to the process mode of a group.
func (r *reader) leaseModeForGroup(group *yamltree.Node) lease.Mode {
	switch mode := cmp.Or(r.modes[group.Text()], r.modes[""]); {
	case mode == "unordered":
	case mode == "":
		r.plan.Notef(group.At, "the file does not have the process mode of the group, so unordered is assumed; --process-mode sets it")
	case mode == "oldest_first":
		r.plan.Notef(group.At, "oldest_first waits for the jobs of older pipelines that are not ready; Forgeyard serves jobs in the order in which they ask")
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
