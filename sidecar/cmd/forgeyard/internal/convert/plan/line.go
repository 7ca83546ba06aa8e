package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/moment"
)

// Placeholder stands in a line where the command of the job belongs.
const Placeholder = "COMMAND"

// Setting is a variable that a line reads, with its value in the syntax of the system.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// line builds the shell command of one job.
type line struct {
	plan  *Plan
	words []string
	env   []Setting
}

// command returns the shell command of a job, and the variables that it needs.
func (p *Plan) command(j Job) (string, []Setting) {
	b := line{plan: p, env: []Setting{}}
	for _, l := range j.Locks {
		b.lock(l)
	}
	last := Placeholder
	if j.Added {
		last = "true"
	}
	return strings.Join(append(b.words, last), " "), b.env
}

func (b *line) lock(l Lock) {
	b.words = append(b.words, "forgeyard", "run")
	for _, w := range l.Wants {
		b.flag("--scope", b.scope(w.Name))
		if w.Units > 1 {
			b.flag("--units", strconv.Itoa(w.Units))
		}
	}
	mode := string(l.Mode)
	if l.ModeFrom != "" {
		mode = b.variable(l.ModeFrom)
	}
	b.flag("--mode", mode)
	if l.SkipIfBusy {
		b.words = append(b.words, "--skip-if-busy", "--busy-exit-code", "0")
	} else {
		b.flag("--wait", moment.Short(cmp.Or(l.Wait, b.plan.Wait)))
	}
	if l.Priority > 0 {
		b.flag("--priority", strconv.Itoa(l.Priority))
	}
	b.flag("--ordinal", l.Ordinal)
	b.flag("--lineage", l.Lineage)
	if l.Keep {
		b.flag("--keep-for", moment.Short(b.plan.KeepFor))
	}
	b.words = append(b.words, "--")
}

func (b *line) flag(name, word string) {
	if word != "" {
		b.words = append(b.words, name, word)
	}
}

// scope returns a shell word for the scope of a name.
func (b *line) scope(n Name) string {
	if n.fixed() {
		return b.plan.Pattern(n)
	}
	words := []string{"forgeyard", "convert", "scope", b.plan.Tenant, string(b.plan.System), n.Type}
	for _, v := range n.Parts {
		switch {
		case v.Word != "":
			words = append(words, v.Word)
		case v.Fixed() && Plain(v.Pieces[0]) && v.Pieces[0] != Placeholder:
			words = append(words, v.Pieces[0])
		default:
			words = append(words, b.variable(v.Source))
		}
	}
	return `"$(` + strings.Join(words, " ") + `)"`
}

// variable returns a shell word for a value that the system evaluates.
func (b *line) variable(source string) string {
	i := slices.IndexFunc(b.env, func(s Setting) bool { return s.Value == source })
	if i < 0 {
		i = len(b.env)
		b.env = append(b.env, Setting{Name: fmt.Sprintf("LOCK_%d", i+1), Value: source})
	}
	return `"$` + b.env[i].Name + `"`
}

// Plain reports whether text is one shell word in which nothing has a special meaning.
func Plain(text string) bool {
	return text != "" && !slices.ContainsFunc([]byte(text), func(c byte) bool {
		return !IsWordByte(c) && !strings.ContainsRune("./-:", rune(c))
	})
}
