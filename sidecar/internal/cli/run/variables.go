//go:build linux

package run

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// buildCommandEnv is the command's environment. It replaces what a run around this one has set.
func (r *commandRunner) buildCommandEnv() []string {
	hasOuterScope := r.app.Env(cli.OwnPrefix+"SCOPE", "") != ""
	env := slices.DeleteFunc(slices.Clone(r.app.Environ), func(line string) bool {
		name, _, _ := strings.Cut(line, "=")
		isOuterLabel := isLabelVariable(name) && hasOuterScope
		return isExtraScopeVariable(name) || isOuterLabel
	})
	return cli.With(env, r.commandVariables())
}

func (r *commandRunner) commandVariables() map[string]string {
	own := r.holdVariables(r.parts)
	own[cli.OwnPrefix+"DEADLINE_IN_MS"] = strconv.FormatInt(r.hold.Current().Deadline.Sub(r.clock.Boot()).Milliseconds(), 10)
	return own
}

// holdVariables describes the operation and its scopes.
func (v invocation) holdVariables(parts []client.Part) map[string]string {
	own := map[string]string{wrap.LineageVariable: v.request.lineage}
	own[client.JobVariable] = string(cmp.Or(v.job, wrap.NewJob(v.app.Process)))
	v.flags.from.addToEnv(own)
	for i, part := range parts {
		addScopeVariables(own, wrap.VariablePrefix(i), part)
	}
	return own
}

func addScopeVariables(own map[string]string, prefix string, p client.Part) {
	own[prefix+"SCOPE"] = p.Scope().String()
	own[prefix+"LEASE"] = p.Lease()
	own[prefix+"EPOCH"] = wrap.FormatToken(p.Token())
	own[prefix+"HOLD_KEY"], own[prefix+"FENCE"] = p.Key(), string(p.Fence())
	var slots []string
	for _, slot := range p.Slots() {
		slots = append(slots, strconv.Itoa(slot))
	}
	own[prefix+"SLOTS"] = strings.Join(slots, " ")
	maps.Insert(own, p.Labels().Variables(prefix))
	for provider, url := range p.BaseURLs() {
		own[prefix+"URL_"+defaultpath.Variable(provider)] = url
	}
	for provider, address := range p.Addresses() {
		own[prefix+"ADDR_"+defaultpath.Variable(provider)] = address
	}
}

// isExtraScopeVariable reports whether a variable is about another scope than the first
// of a run.
func isExtraScopeVariable(name string) bool {
	rest, ok := strings.CutPrefix(name, cli.OwnPrefix)
	beginsWithDigit := rest != "" && rest[0] >= '0' && rest[0] <= '9'
	return ok && beginsWithDigit
}

func isLabelVariable(name string) bool { return strings.HasPrefix(trimVariablePrefix(name), "LABEL_") }
