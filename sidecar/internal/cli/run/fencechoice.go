package run

import (
	"errors"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// fenceChoice is what the flags, the variable and the scopes of a run ask for.
type fenceChoice int

const (
	// noChoice is a lock that nobody has asked for: no scope deploys, or the command does not run here.
	noChoice fenceChoice = iota
	lockOnly
	defaultFence
	confined
)

// chooseFence takes a function that reports whether a flag was given.
func (f *runFlags) chooseFence(p cli.Process, isGiven func(flag string) bool) (fenceChoice, error) {
	switch {
	case f.confine && f.lockOnly:
		return noChoice, errors.New("--lock-only: cannot be combined with --confine; remove one of them")
	case f.confine:
		return confined, nil
	case f.lockOnly || isGiven("confine"):
		return lockOnly, nil
	}
	if !isGiven("lock-only") {
		isLockOnly, err := p.AsksForLockOnly()
		if err != nil || isLockOnly {
			return lockOnly, err
		}
	}
	if slices.ContainsFunc(f.scopes, scopeArg.deploys) {
		return defaultFence, nil
	}
	return noChoice, nil
}

// deploys is false for a text that is no scope, which buildRequest refuses.
func (a scopeArg) deploys() bool {
	s, err := wrap.ParseScopeFlag(a.scope)
	return err == nil && s.Kind().Deploys()
}
