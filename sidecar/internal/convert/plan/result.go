package plan

import (
	"bytes"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// Result is a finished conversion.
type Result struct {
	Policy Policy `json:"policy"`
	Steps  []Step `json:"jobs"`
	Notes  []Note `json:"notes"`
	// LeftOutLocks has the places of the settings that keep jobs apart, and have no step. Each has a note.
	LeftOutLocks []Position `json:"left_out_locks,omitempty"`
}

// Policy is the section of the authority's configuration.
type Policy struct {
	Version int    `json:"version" yaml:"version"`
	Rules   []Rule `json:"rules" yaml:"rules"`
}

// Step is what one job has to run.
type Step struct {
	Position
	Job     string    `json:"job"`
	Command string    `json:"command"` // for a POSIX shell
	Env     []Setting `json:"env"`
	Text    string    `json:"step"` // both, in the syntax of the system
}

// Result returns the policy, the steps and the notes of the plan.
func (p *Plan) Result() (Result, error) {
	rules, err := p.buildRules()
	if err != nil {
		return Result{}, err
	}
	r := Result{Policy: Policy{Version: 1, Rules: rules}, Steps: []Step{}, Notes: p.sortedNotes(), LeftOutLocks: p.leftOutLocks}
	for i := range rules {
		rules[i].Why = safetext.Visible(rules[i].Why)
	}
	seen := map[[3]string]bool{} // several pipelines can include one job
	for _, j := range p.Jobs {
		command, env := p.buildJobCommand(j)
		s := Step{Position: j.At, Job: j.Title, Command: command, Env: env, Text: p.System.formatStep(command, env)}
		if key := [3]string{s.Position.String(), s.Job, s.Text}; !seen[key] {
			seen[key], r.Steps = true, append(r.Steps, s)
		}
	}
	return r, nil
}

// YAML returns the policy section, followed by the steps as comments.
func (r Result) YAML() (string, error) {
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(map[string]Policy{"policy": r.Policy}); err != nil {
		return "", fmt.Errorf("write policy: %w", err)
	}
	if len(r.Steps) > 0 {
		b.WriteString("\n" + r.Advice())
		b.WriteString("# Put the command of each job in the place of " + Placeholder + ". --jobs prints this part without the #.\n")
		if strings.HasPrefix(r.Steps[0].Command, "exec ") {
			b.WriteString("# exec lets a cancel reach it. Nothing after it runs, so put several commands into one script.\n")
		}
	}
	return b.String() + r.Jobs("#   "), nil
}

// Advice returns comments on what the steps need and protect, or "" without steps.
func (r Result) Advice() string {
	if len(r.Steps) == 0 {
		return ""
	}
	return fenceAdvice
}

// Jobs returns the steps, each below a comment that names its job. prefix begins each of their lines.
func (r Result) Jobs(prefix string) string {
	var b strings.Builder
	for _, s := range r.Steps {
		fmt.Fprintf(&b, "\n# %s\n", safetext.Visible(s.Position.String()+": "+s.Job))
		for text := range strings.Lines(s.Text) {
			b.WriteString(prefix + safetext.Visible(strings.TrimSuffix(text, "\n")) + "\n")
		}
	}
	return b.String()
}
