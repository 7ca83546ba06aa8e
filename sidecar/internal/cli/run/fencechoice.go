package run

import (
	"errors"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/client"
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
	// deviceFence is the default fence of a run that needs it only for a device. That is known after the grant.
	deviceFence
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

// afterGrant returns the choice for a local command that has got these scopes.
func (c fenceChoice) afterGrant(parts []client.Part) fenceChoice {
	if c == noChoice && slices.ContainsFunc(parts, client.Part.IsUntiedDevice) {
		return deviceFence
	}
	return c
}

// deploys is false for a text that is no scope, which buildRequest refuses.
func (a scopeArg) deploys() bool {
	s, err := wrap.ParseScopeFlag(a.scope)
	return err == nil && s.Kind().Deploys()
}
