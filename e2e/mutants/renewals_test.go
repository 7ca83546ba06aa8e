package mutants_test

import "testing"

// renewalGuards end a lease with its job, and keep it for a job that lives (DESIGN 4.12).
func renewalGuards() []mutant {
	const (
		renewals = "sidecar/internal/localapi/renewals.go"
		binding  = "sidecar/internal/localapi/binding.go"
		script   = "sidecar/cmd/forgeyard/internal/wrap/renew/script.go"
		unit     = "./sidecar/internal/localapi -run=TestRenewals_"
		command  = "./sidecar/cmd/forgeyard -run="
	)
	return []mutant{
		{"an outage is no silence", renewals, "j.needsRenewals && j.isConfirmed", "j.needsRenewals", unit},
		{"a watched process stands for the job", renewals, "b.IsRenewed || b.WatchedPID == 0", "true", unit},
		{"a short renewal counts", renewals, "h.hasBegun || ", "", unit},
		{"a dead runner needs no further wait", renewals, "case j.hasWatchedEnded:", "case false:", unit},
		{"a running step is a sign of life", "sidecar/node/node.go", "endsWithJob && slices", "false && slices", command + "TestAcquire_EndsWithItsJob"},
		{"a restart keeps the tie", "sidecar/node/restart.go", "r.Options.EndsWithJob = c.EndsWithJob", "", command + "TestRenew_GoesOnAfter"},
		{"an extension keeps the renewer", binding, "withRenewerOf(b, before)", "b", command + "TestRenew_GoesOnAfter"},
		{"a script outlasts its runner under the lease", binding, " || s.renewals.isRenewed(key)", "", command + "TestRenew_KeepsTheLease"},
		{"a cleanup in the group keeps the lease", script, "s.wasCancelled.Load() && ", "false && ", command + "TestRenew_LastsUntil"},
		{"a cleanup with the log keeps the lease", script, "slices.Contains(s.logs, pipe)", "false", command + "TestRenew_LastsUntil"},
		{"a server in the background keeps no lease", script, "s.wasCancelled.Load() && ", "", command + "TestRenew_EndsWithItsScript"},
	}
}

func TestEveryMutantOfRenewalsIsKilled(t *testing.T) {
	build(t, renewalGuards()).killAll(t, renewalGuards())
}
