package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

func policyOf(t *testing.T, text string, rules ...policy.Rule) lease.Policy {
	t.Helper()
	c := policy.Config{Rules: rules}
	require.NoError(t, c.Validate())
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return c.Find(s).Policy
}

func TestDefaultsOfWaitingAndReservations(t *testing.T) {
	t.Parallel()
	for _, k := range scope.Kinds() {
		p := policy.Default(k)
		require.Equal(t, lease.ModeQueue, p.Mode, k)
		require.Equal(t, 1, p.Slots(), k)
		require.Equal(t, 30*time.Second, p.SupersedeTimeout, k)
		require.Equal(t, 1000, p.QueueLimit, k)
		require.Equal(t, time.Hour, p.WaitTimeout, k)
		require.False(t, p.HardReservations, k)
		require.Zero(t, p.Overbook, k)
		require.Equal(t, 7*24*time.Hour, p.MaxReservation, k)
	}
}

func TestMaxParallelIsCapacityAndALaterRequirementEndsIt(t *testing.T) {
	t.Parallel()
	all := policy.Rule{Match: "acme/workflow-group:*", MaxParallel: 4}
	p := policyOf(t, "acme/workflow-group:ci", all)
	require.Equal(t, lease.Capacity, p.Requirement)
	require.Equal(t, 4, p.Slots())
	require.Equal(t, p, policyOf(t, "acme/workflow-group:ci", policy.Rule{Match: "acme/*", Requirement: lease.Capacity, Capacity: 4}))

	one := policy.Rule{Match: "acme/workflow-group:ci", Requirement: lease.Exclusive}
	p = policyOf(t, "acme/workflow-group:ci", all, one)
	require.Equal(t, lease.Exclusive, p.Requirement)
	require.Equal(t, 1, p.Slots())
	one.Requirement = lease.None
	require.Zero(t, policyOf(t, "acme/workflow-group:ci", all, one).Slots())
}

func TestRulesSetWaitingAndReservations(t *testing.T) {
	t.Parallel()
	yes := true
	two := 2
	zero := 0
	first := policy.Rule{
		Match:            "acme/*",
		Mode:             lease.ModeCancelPrevious,
		Supersedable:     &yes,
		SupersedeTimeout: time.Minute,
		QueueLimit:       5,
		WaitTimeout:      2 * time.Hour,
		Reservations:     policy.Hard,
		Overbook:         &two,
		MaxReservation:   time.Hour,
	}
	p := policyOf(t, "acme/device:board", first)
	require.Equal(t, lease.ModeCancelPrevious, p.Mode)
	require.True(t, p.Supersedable)
	require.Equal(t, time.Minute, p.SupersedeTimeout)
	require.Equal(t, 5, p.QueueLimit)
	require.Equal(t, 2*time.Hour, p.WaitTimeout)
	require.True(t, p.HardReservations)
	require.Equal(t, 2, p.Overbook)
	require.Equal(t, time.Hour, p.MaxReservation)

	p = policyOf(t, "acme/device:board", first, policy.Rule{Match: "*", Reservations: policy.Soft, Overbook: &zero})
	require.False(t, p.HardReservations)
	require.Zero(t, p.Overbook)
}

func TestAPatternThatMatchesNothingIsRefused(t *testing.T) {
	t.Parallel()
	for match, want := range map[string]string{
		"acme/*": "", "*": "", "*:prod": "", "*/environment:*": "", "acme/*:prod": "", "acme/merge-target:Main": "", "a*e/device:b": "",
		"acme":                   "must read tenant/kind:name",
		"acme/environment":       "must read tenant/kind:name",
		"acme/enviroment:prod":   `kind "enviroment": must be one of`,
		"*/enviroment:prod":      `kind "enviroment": must be one of`,
		"Acme/environment:prod":  `tenant "Acme"`,
		"acme/environment:Prod*": "names of environment are lower case",
	} {
		err := policy.Config{Rules: []policy.Rule{{Match: match}}}.Validate()
		if want == "" {
			require.NoError(t, err, match)
			continue
		}
		require.ErrorContains(t, err, "policy.rules[0].match: ")
		require.ErrorContains(t, err, want)
	}
}

func TestProblemsOfOneRule(t *testing.T) {
	t.Parallel()
	no := false
	minus := -1
	high := 64
	for want, r := range map[string]policy.Rule{
		`requirement: "shared": must be none or optimistic or exclusive or capacity`:                {Requirement: "shared"},
		`requirement: "capacity": needs a capacity too, for example capacity: 2`:                    {Requirement: lease.Capacity},
		`capacity: 3: needs requirement: capacity beside it, not "exclusive"`:                       {Requirement: lease.Exclusive, Capacity: 3},
		`max_parallel: 2: has the same meaning as capacity, which is 3 here; give only one of them`: {Capacity: 3, MaxParallel: 2},
		`capacity: -1: must be 1 to 10000`:                                                          {Capacity: -1},
		`max_parallel: 10001: must be 1 to 10000`:                                                   {MaxParallel: 10001},
		`mode: "fifo": must be queue, cancel-previous, reject-new, allow-parallel or latest`:        {Mode: "fifo"},
		`mode: "cancel-previous": needs supersedable: true, because it replaces other requests`:     {Mode: lease.ModeCancelPrevious, Supersedable: &no},
		`mode: "allow-parallel": cannot be used with requirement: exclusive`:                        {Mode: lease.ModeAllowParallel, Requirement: lease.Exclusive},
		`max_priority: 64: must be 0 to 63`:                                                         {MaxPriority: &high},
		`supersede_timeout: -1s: must not be negative`:                                              {SupersedeTimeout: -time.Second},
		`wait_timeout: -1s: must not be negative`:                                                   {WaitTimeout: -time.Second},
		`queue_limit: -1: must not be negative`:                                                     {QueueLimit: -1},
		`reservations: "firm": must be hard or soft`:                                                {Reservations: "firm"},
		`overbook: -1: must not be negative`:                                                        {Overbook: &minus},
		`max_reservation: -1s: must not be negative`:                                                {MaxReservation: -time.Second},
	} {
		r.Match = "acme/*"
		require.EqualError(t, policy.Config{Rules: []policy.Rule{r}}.Validate(), "policy.rules[0]."+want)
	}
}
