package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// Placeholder marks where the job's own command goes in a generated command line.
const Placeholder = "COMMAND"

// Setting is an environment variable that a generated command reads, with its value in the syntax
// of the system.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// commandBuilder builds the shell command of one job.
type commandBuilder struct {
	plan  *Plan
	words []string
	env   []Setting
}

// buildJobCommand returns the shell command of a job, and the variables that it needs.
func (p *Plan) buildJobCommand(j Job) (string, []Setting) {
	b := commandBuilder{plan: p, env: []Setting{}}
	if j.Kind == GiveBack {
		b.appendGiveBackCommand(j.Locks)
		return strings.Join(b.words, " "), b.env
	}
	if p.System.signalsOnlyTheShell() {
		b.words = append(b.words, "exec")
	}
	for i, l := range j.Locks {
		b.words = append(b.words, "forgeyard", "run")
		if i == 0 && j.isConfined() { // that confines the inner runs too
			b.words = append(b.words, "--confine")
		}
		b.appendRunFlags(l)
	}
	last := Placeholder
	if j.Kind == AcquireOnly {
		last = "true"
	}
	return strings.Join(append(b.words, last), " "), b.env
}

func (b *commandBuilder) appendRunFlags(l Lock) {
	for _, w := range l.Wants {
		b.appendFlagIfSet("--scope", b.scopeShellWord(w.Name))
		if w.Units > 1 {
			b.appendFlagIfSet("--units", strconv.Itoa(w.Units))
		}
	}
	mode := string(l.Mode)
	if l.ModeFrom != "" {
		mode = b.bindEnvVariable(l.ModeFrom)
	}
	b.appendFlagIfSet("--mode", mode)
	if l.SkipIfBusy {
		b.words = append(b.words, "--skip-if-busy", "--busy-exit-code", "0")
	} else {
		b.appendFlagIfSet("--wait", timetext.Short(cmp.Or(l.Wait, b.plan.Wait)))
	}
	if l.Priority > 0 {
		b.appendFlagIfSet("--priority", strconv.Itoa(l.Priority))
	}
	if l.canSupersede() {
		b.appendFlagIfSet("--ordinal", b.valueShellWord(l.chooseOrdinal(b.plan.System)))
	}
	b.appendFlagIfSet("--lineage", b.valueShellWord(l.Lineage))
	if l.Keep {
		b.appendFlagIfSet("--keep-for", timetext.Short(b.plan.KeepFor))
	}
	b.words = append(b.words, "--")
}

// appendGiveBackCommand ends the keeps of the locks. Unlike a run, it works in a freeze, and leaves the
// scopes alone if another run has them by now.
func (b *commandBuilder) appendGiveBackCommand(locks []Lock) {
	b.words = append(b.words, "forgeyard", "give-back")
	for _, l := range slices.Backward(locks) {
		for _, w := range l.Wants {
			b.appendFlagIfSet("--scope", b.scopeShellWord(w.Name))
		}
	}
	b.appendFlagIfSet("--lineage", b.valueShellWord(locks[0].Lineage))
}

// valueShellWord returns a shell word for a value, or "" for the zero Value.
func (b *commandBuilder) valueShellWord(v Value) string {
	if v.Word != "" || v.Source == "" {
		return v.Word
	}
	return b.bindEnvVariable(v.Source)
}

func (b *commandBuilder) appendFlagIfSet(name, word string) {
	if word != "" {
		b.words = append(b.words, name, word)
	}
}

// scopeShellWord returns a shell word for the scope of a name.
func (b *commandBuilder) scopeShellWord(n Name) string {
	if n.isLiteral() {
		return b.plan.Pattern(n)
	}
	words := []string{"forgeyard", "convert", "scope", b.plan.Tenant, string(b.plan.System), n.Type}
	for _, v := range n.Parts {
		switch {
		case v.Word != "":
			words = append(words, v.Word)
		case v.IsLiteral() && IsPlainShellWord(v.Pieces[0]) && v.Pieces[0] != Placeholder:
			words = append(words, v.Pieces[0])
		default:
			words = append(words, b.bindEnvVariable(v.Source))
		}
	}
	return `"$(` + strings.Join(words, " ") + `)"`
}

// bindEnvVariable returns a shell word for a value that the system evaluates.
func (b *commandBuilder) bindEnvVariable(source string) string {
	i := slices.IndexFunc(b.env, func(s Setting) bool { return s.Value == source })
	if i < 0 {
		i = len(b.env)
		b.env = append(b.env, Setting{Name: fmt.Sprintf("LOCK_%d", i+1), Value: source})
	}
	return `"$` + b.env[i].Name + `"`
}

// IsPlainShellWord reports whether text is one shell word in which nothing has a special meaning.
func IsPlainShellWord(text string) bool {
	return text != "" && !slices.ContainsFunc([]byte(text), func(c byte) bool {
		return !IsWordByte(c) && !strings.ContainsRune("./-:", rune(c))
	})
}
