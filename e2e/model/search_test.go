package model_test

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	. "github.com/forgeyard/concurrency/e2e/model"
)

func TestI1_ExhaustiveSearchFindsNoTwoOwners(t *testing.T) {
	runScenarios(t, scenarios, smallConfig, requireSafe)
}

func TestI1_ExhaustiveSearchAroundTheFirstAnswer(t *testing.T) {
	runScenarios(t, firstAnswers, smallConfig, requireSafe)
}

func TestI1_ExhaustiveSearchWithLiveGrants(t *testing.T) {
	runScenarios(t, slices.Concat(scenarios, firstAnswers), liveAtGrant, requireSafe)
}

func TestI1_SearchFailsWithoutItsGuard(t *testing.T) {
	runScenarios(t, filterGuarded(scenarios), smallConfig, requireViolation)
	// A node uses no duration of a live grant, so it cannot count one from the wrong instant.
	runScenarios(t, slices.DeleteFunc(filterGuarded(firstAnswers), func(s scenario) bool { return s.off.SentAt }), liveAtGrant, requireViolation)
	runScenarios(t, slices.DeleteFunc(filterGuarded(firstAnswers), func(s scenario) bool { return !s.off.SentAt }), smallConfig, requireViolation)
}

func isLongRun() bool { return os.Getenv("LONG") != "" }

func liveAtGrant() Config {
	cfg := smallConfig()
	cfg.Live = true
	return cfg
}

func filterGuarded(all []scenario) (some []scenario) {
	for _, s := range all {
		if s.off != (Off{}) {
			some = append(some, s)
		}
	}
	return some
}

// runScenarios runs one search at a time, to save memory.
func runScenarios(t *testing.T, all []scenario, base func() Config, check func(*testing.T, scenario, Config)) {
	if raceDetector {
		t.Skip("a search has one goroutine, and would take minutes under the race detector")
	}
	for _, s := range all {
		t.Run(s.name, func(t *testing.T) {
			cfg := base()
			if s.configure != nil {
				s.configure(&cfg)
			}
			check(t, s, cfg)
		})
	}
}

func requireSafe(t *testing.T, s scenario, cfg Config) {
	if isLongRun() {
		s.bounds.Questions++
	}
	r := Search(s.from(newScript(t, cfg)).World, s.bounds)
	require.NoError(t, r.Broken, r.Story())
	t.Logf("%s: %d states (authority %d, machines %d) to depth %d within: %s", t.Name(), r.States, r.Authority, r.Machines, r.Depth, s.bounds)
	require.True(t, r.Grants > 0 || s.off != Off{}, "the search must reach a grant, or fail without a guard")
	if cfg.Live { // a lease takes one request less
		s.states /= 8
	}
	require.GreaterOrEqual(t, r.States, s.states, "the search has shrunk: find out why before you lower the number")
}

func requireViolation(t *testing.T, s scenario, cfg Config) {
	cfg.Off = s.off
	r := Search(s.from(newScript(t, cfg)).World, s.bounds)
	require.Error(t, r.Broken, "nothing broke in %d states, so the search proves nothing about the guard", r.States)
	t.Logf("%s: broken after %d states without its guard:\n%s", s.name, r.States, r.Story())
}
