package plan_test

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

func newPlan(s plan.System) *plan.Plan {
	return &plan.Plan{System: s, Tenant: "acme", Wait: time.Hour}
}

func group(pieces ...string) plan.Name {
	return plan.Name{Type: "group", Parts: []plan.Value{{Pieces: pieces}}}
}

func TestNamesThatDifferAreScopesThatDiffer(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 150)
	seen := map[scope.Scope][]string{}
	for _, parts := range [][]string{
		{"a b"}, {"a-b"}, {"a_b"}, {"a:20b"}, {"a+b"}, {"a", "b"}, {"a", "", "b"}, {"a/b"}, {"a//b"}, {"a/:/b"}, {"a.b"}, {"a..b"},
		{"a"}, {"A"}, {"a "}, {"a/"}, {"a/:"}, {"/a"}, {"*"}, {"é"}, {"e\u0301"}, {long + "1" + long}, {long + "2" + long},
	} {
		s, err := plan.GitLab.Scope("acme", "group", parts...)
		require.NoError(t, err, parts)
		require.NotContains(t, seen, s, parts)
		seen[s] = parts
	}
}

func TestCaseIsIgnoredWhereTheSystemIgnoresIt(t *testing.T) {
	t.Parallel()
	same := func(s plan.System, typ string) bool {
		a, err := s.Scope("acme", typ, "Änd")
		require.NoError(t, err)
		b, err := s.Scope("acme", typ, "äND")
		require.NoError(t, err)
		return a == b
	}
	require.True(t, same(plan.GitHub, "group"))
	require.True(t, same(plan.Azure, "environment"))
	require.False(t, same(plan.Azure, plan.BranchType))
	require.False(t, same(plan.Jenkins, "resource"))
}

func FuzzScope(f *testing.F) {
	f.Add("deploy/", "", "/", "x")
	f.Add("a.", ".", ".B/", "a:2e")
	f.Add("ci-", strings.Repeat("$(long) ", 40), "-end", "")
	f.Add(strings.Repeat("é", 60), "x", "", "")
	f.Fuzz(func(t *testing.T, head, value, tail, other string) {
		if !utf8.ValidString(head) || !utf8.ValidString(value) || !utf8.ValidString(tail) || !utf8.ValidString(other) {
			return
		}
		whole := head + value + tail
		for _, system := range []plan.System{plan.GitHub, plan.Buildkite} {
			p := newPlan(system)
			s, err := system.Scope("acme", "group", whole)
			require.NoError(t, err)
			require.Equal(t, s.String(), p.Pattern(group(whole)))
			pattern, err := scope.ParsePattern(p.Pattern(group(head, tail)))
			require.NoError(t, err)
			require.True(t, pattern.Matches(s) || strings.Contains(s.Name(), "@") && len(tail) > 8, "%s: %s", pattern, s)

			second, err := system.Scope("acme", "group", other)
			require.NoError(t, err)
			a, b := strings.ToLower(other), strings.ToLower(whole)
			require.Equal(t, other == whole || system == plan.GitHub && a == b, s == second)
		}
	})
}

func TestOverlappingRulesNeverAdmitMoreHolders(t *testing.T) {
	t.Parallel()
	p := newPlan(plan.Buildkite)
	for line, w := range []plan.Want{
		{Name: group("db/prod"), Capacity: 1}, {Name: group("db/test"), Capacity: 9},
		{Name: group("", "/eu"), Capacity: 2}, {Name: group("db/", ""), Capacity: 5},
	} {
		w.At = plan.Position{File: "f", Line: line + 1}
		p.Add(plan.Job{Work: plan.Work{Commands: []string{"x"}}, Locks: []plan.Lock{{Wants: []plan.Want{w}, Mode: lease.ModeQueue}}})
	}
	r, err := p.Result()
	require.NoError(t, err)
	config := policy.DefaultConfig()
	for _, rule := range r.Policy.Rules {
		config.Rules = append(config.Rules, policy.Rule{Match: rule.Match, Requirement: rule.Requirement, Capacity: rule.Capacity})
	}
	for name, holders := range map[string]int{"db/prod": 1, "db/test": 9, "db/eu": 2, "db/us": 5, "other": 1} {
		s, err := plan.Buildkite.Scope("acme", "group", name)
		require.NoError(t, err)
		require.Equal(t, holders, config.Find(s).Policy.Slots(), name)
	}
	require.Len(t, r.Notes, 1)
	require.Equal(t, 4, r.Notes[0].Line)
	require.Contains(t, r.Notes[0].Text, "admits 5 at once, but the limit of 2 from f:3 counts")
}

func TestTooManyGroupsAreRefused(t *testing.T) {
	t.Parallel()
	p := newPlan(plan.Jenkins)
	for i := range plan.MaxRules + 1 {
		p.Pools = append(p.Pools, plan.Want{Name: group(string(rune('a' + i)))})
	}
	_, err := p.Result()
	require.ErrorContains(t, err, "the files have 2001 groups, must have at most 2000")
}
