package policy_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// setUnusualValue gives a field of a rule a value that no default has.
func setUnusualValue(field reflect.Value) {
	switch to := field.Addr().Interface().(type) {
	case *policy.Confirm:
		*to = policy.PerEffect
	case *policy.Confine:
		*to = policy.ConfineRequired
	case *policy.Check:
		*to = policy.CheckAllowed
	case *policy.Reopen:
		*to = policy.ReopenByOperators
	case *lease.ReopenCovers:
		*to = lease.CoversInterruptions
	case *policy.Reservations:
		*to = policy.Hard
	case *bool:
		*to = true
	default:
		setUnusualValueByKind(field)
	}
}

func setUnusualValueByKind(field reflect.Value) {
	switch field.Kind() {
	case reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
		setUnusualValue(field.Elem())
	case reflect.String:
		field.SetString("unusual")
	default:
		field.SetInt(7)
	}
}

func TestKeys_TableHasEveryKeyOfRule(t *testing.T) {
	t.Parallel()
	everyScope := func(scope.Scope) bool { return true }
	for field := range reflect.TypeFor[policy.Rule]().Fields() {
		key := field.Tag.Get("config")
		if key == "match" || key == "why" {
			continue
		}
		rule := policy.Rule{Match: "acme/environment:prod"}
		setUnusualValue(reflect.ValueOf(&rule).Elem().FieldByIndex(field.Index))

		var changed []string
		for _, d := range policy.Compare([]policy.Rule{rule}, nil, rule.Match, everyScope) {
			changed = append(changed, d.Key)
		}
		want := []string{key}
		if key == "capacity" || key == "max_parallel" {
			key, want = "requirement", []string{"capacity", "requirement"}
		}
		require.Equal(t, want, changed, "Rule.%s needs a row in visitKeys", field.Name)
		found := policy.Config{Rules: []policy.Rule{rule}}.ApplyRules(scope.Environment, []int{0})
		require.Equal(t, policy.RulePath(0), found.From[key], field.Name)

		var shown []string
		for _, v := range found.ListSetValues() {
			shown = append(shown, v.Key)
		}
		require.Subset(t, shown, want, "preview and explain must show Rule.%s", field.Name)
	}
}

func TestListSetValues_HasTheLastRuleOfEachKey(t *testing.T) {
	t.Parallel()
	c := policy.Config{Rules: []policy.Rule{
		{Capacity: 3, MaxHold: time.Hour, Confine: policy.ConfineRequired},
		{Requirement: lease.Exclusive, Confine: policy.ConfineOptional},
	}}
	require.Empty(t, c.ApplyRules(scope.Environment, nil).ListSetValues())
	require.Equal(t, []policy.Value{
		{Key: "requirement", Text: "exclusive", From: "policy.rules[1]"},
		{Key: "max_hold", Text: "1h0m0s", From: "policy.rules[0]"},
		{Key: "confine", Text: "optional", From: "policy.rules[1]"},
	}, c.ApplyRules(scope.Environment, []int{0, 1}).ListSetValues())
}

func twoRules() policy.Config {
	return policy.Config{Rules: []policy.Rule{
		{MaxHold: time.Hour, Check: policy.CheckAllowed},
		{Capacity: 3, Mode: lease.ModeLatest, MaxPriority: new(9)},
	}}
}

// A lookup runs for each request. It allocates the map of origins, and their texts.
func TestApplyRules_AllocatesNothingForAKey(t *testing.T) {
	c := twoRules()
	require.LessOrEqual(t, testing.AllocsPerRun(100, func() { c.ApplyRules(scope.Environment, []int{0, 1}) }), 4.0)
}

func BenchmarkApplyRules(b *testing.B) {
	c := twoRules()
	b.ReportAllocs()
	for b.Loop() {
		c.ApplyRules(scope.Environment, []int{0, 1})
	}
}

func TestReopen_RejectsAWrongValueAndACheckBesideIt(t *testing.T) {
	t.Parallel()
	for key, r := range map[string]policy.Rule{
		"reopen": {Match: "*", Reopen: "operator"},
		"check":  {Match: "*", Reopen: policy.ReopenByOperators, Check: policy.CheckAllowed},
	} {
		problems := policy.Config{Version: 1, Rules: []policy.Rule{r}}.Problems()
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Path, key)
	}
}

func TestReopenCovers_RejectsAWrongValueAndAMissingTime(t *testing.T) {
	t.Parallel()
	listProblems := func(covers policy.ReopenCovers) []policy.Problem {
		return policy.Config{Version: 1, Rules: []policy.Rule{{Match: "*", ReopenCovers: covers}}}.Problems()
	}
	require.Contains(t, listProblems("all")[0].Text, "interruptions")
	require.Contains(t, listProblems(policy.CoversInterruptions)[0].Text, "set reopen_after in the same rule")
	require.Empty(t, listProblems(policy.CoversConnections), "it exempts a scope from an earlier rule")
}

func TestReopenCovers_StatedConnectionsDiffersFromNoKey(t *testing.T) {
	t.Parallel()
	stated := []policy.Rule{{Match: "*", ReopenCovers: policy.CoversConnections}}
	differences := policy.Compare(stated, nil, "acme/environment:prod", func(scope.Scope) bool { return true })
	require.Len(t, differences, 1)
	require.Equal(t, "connections", differences[0].Ours)
	require.Equal(t, "not set", differences[0].Theirs)
}
