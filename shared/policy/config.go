package policy

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Config is the policy section of a configuration.
type Config struct {
	Version    uint64          `config:"version"`    // version of the policy. Raise it with each change
	Rules      []Rule          `config:"rules"`      // rules for scopes. If several matching rules set a key, the last one wins
	Operations []OperationRule `config:"operations"` // rules for idempotency keys. If several matching rules set a key, the last one wins

	Scopes []string `config:"scopes"` // valid scopes, as names or patterns. A tenant with an entry can acquire only these and the devices of its inventory
}

// DefaultConfig has no rules: the defaults of the kinds apply.
func DefaultConfig() Config { return Config{Version: 1} }

// Defaults of DESIGN 3 and 4 that do not depend on the kind.
const (
	DefaultMaxTTL       = time.Minute
	DefaultClaimTimeout = 10 * time.Second

	DefaultSupersedeTimeout = 30 * time.Second
	DefaultQueueLimit       = 1000
	DefaultWaitTimeout      = time.Hour
	DefaultMaxPriority      = 63 // of all that there are
	DefaultMaxReservation   = 7 * 24 * time.Hour
)

// Default is the policy of a kind without any rule.
func Default(k scope.Kind) lease.Policy {
	p := lease.Policy{
		Requirement:      lease.Exclusive,
		MinTTL:           lease.TTLFloor,
		MaxTTL:           DefaultMaxTTL,
		LockDelay:        lease.DefaultBudget().LockDelay,
		ClaimTimeout:     DefaultClaimTimeout,
		OnUncleanEnd:     lease.ReconcileAfter,
		Mode:             lease.ModeQueue,
		SupersedeTimeout: DefaultSupersedeTimeout,
		QueueLimit:       DefaultQueueLimit,
		WaitTimeout:      DefaultWaitTimeout,
		MaxPriority:      DefaultMaxPriority,
		MaxReservation:   DefaultMaxReservation,
	}
	switch k {
	case scope.WorkflowGroup:
		p.OnUncleanEnd, p.Supersedable = lease.FreeAfter, true
	case scope.Device:
		p.OnUncleanEnd = lease.CleanAfter
	case scope.RunnerFleet, scope.TestAccount, scope.SigningSlot, scope.Custom:
		p.OnUncleanEnd = lease.FreeAfter
	case scope.Environment, scope.InfraEnv, scope.MergeTarget, scope.ReleaseChannel, scope.Migration:
	}
	return p
}

// Found is the policy of one scope, and where each of its values comes from.
type Found struct {
	Policy lease.Policy
	Source string            // what decided last
	From   map[string]string // by key; a key that is missing has the default of the kind
}

// Of says where the value of a key comes from.
func (f Found) Of(key string, k scope.Kind) string {
	if from, ok := f.From[key]; ok {
		return from
	}
	return defaultSourceLabel(k)
}

// isFreeByDefault reports whether the scope is free after an unclean end, although no rule says so.
func (f Found) isFreeByDefault() bool {
	_, isNamed := f.From["on_unclean_end"]
	return f.Policy.OnUncleanEnd == lease.FreeAfter && !isNamed
}

// UsesResetHook reports whether a reset hook, if the scope has one, also runs after an unclean end.
func (f Found) UsesResetHook() bool {
	return f.Policy.OnUncleanEnd == lease.CleanAfter || f.isFreeByDefault()
}

// AddResetHook applies what the nodes have declared. The hook of a scope that is only free by default also runs
// after an unclean end: a job that crashes leaves at least as much as one that ends.
func (f *Found) AddResetHook(hook lease.ResetHook) {
	switch {
	case f.isFreeByDefault():
		f.Policy.ResetsFreeScope = hook != lease.NoResetHook
	case f.Policy.OnUncleanEnd == lease.CleanAfter:
		f.Policy.ResetHook = hook
	}
}

func defaultSourceLabel(k scope.Kind) string { return "default of " + string(k) }

// Find returns the policy of s with the origin of each value.
func (c Config) Find(s scope.Scope) Found {
	text := s.String()
	var matching []int
	for i := range c.Rules {
		if scope.Match(c.Rules[i].Match, text) {
			matching = append(matching, i)
		}
	}
	f := c.ApplyRules(s.Kind(), matching)
	if s.Kind() == scope.Device {
		f.Policy.IsListedDevice = slices.ContainsFunc(c.Scopes, func(entry string) bool { return scope.Match(entry, text) })
		f.Policy.IsListedByName = slices.Contains(c.Scopes, text)
	}
	return f
}

// ApplyRules is Find for a caller that knows which rules match its scope. It takes their positions in Rules,
// in ascending order.
func (c Config) ApplyRules(k scope.Kind, positions []int) Found {
	f := Found{Policy: Default(k), From: map[string]string{}}
	if len(positions) == 0 {
		f.Source = defaultSourceLabel(k)
	}
	for _, i := range positions {
		f.Source = RulePath(i)
		c.Rules[i].applyTo(&f)
	}
	if f.Policy.ConfirmEach { // a later rule for more scopes must not take it away
		f.Policy.OnUncleanEnd, f.From["on_unclean_end"] = lease.ReconcileAfter, f.From["confirm"]
	}
	f.Policy.Version = c.Version
	return f
}

// RulePath is the configuration path of a rule.
func RulePath(i int) string { return "policy.rules[" + strconv.Itoa(i) + "]" }

// Problems lists everything that is wrong.
func (c Config) Problems() []Problem {
	var out []Problem
	for i, r := range c.Rules {
		for _, p := range r.findProblems() {
			out = append(out, Problem{Path: fmt.Sprintf("rules[%d].%s", i, p.Path), Text: p.Text})
		}
	}
	for i, r := range c.Operations {
		for _, p := range r.findProblems() {
			out = append(out, Problem{Path: fmt.Sprintf("operations[%d].%s", i, p.Path), Text: p.Text})
		}
	}
	return append(out, c.findScopeListProblems()...)
}

// Validate joins the problems.
func (c Config) Validate() error {
	var errs []error
	for _, p := range c.Problems() {
		errs = append(errs, fmt.Errorf("policy.%s: %s", p.Path, p.Text))
	}
	return errors.Join(errs...)
}

// Entry is one policy with the path it comes from.
type Entry struct {
	Path   string // below the section
	Policy lease.Policy
}

// All lists the policies that the rules make, each over the default of every
// kind that it can match, for checks that relate them to other figures.
func (c Config) All() []Entry {
	var out []Entry
	for i, r := range c.Rules {
		f := Found{Policy: Default(scope.Environment), From: map[string]string{}}
		r.applyTo(&f)
		out = append(out, Entry{Path: fmt.Sprintf("rules[%d]", i), Policy: f.Policy})
	}
	return out
}
