package mutants_test

// stopRules keep the order of the jobs that a stop of the sidecar holds back, and limit what that stop cuts.
func stopRules() []mutant {
	const (
		group   = "authority/internal/engine/decide/group.go"
		late    = "./authority/internal/engine/decide -run=TestI9_ALateRequest"
		work    = "sidecar/internal/drain/work.go"
		endless = "./sidecar/internal/drain -run=EndlessConnection"
	)
	return []mutant{
		{"a late request cancels no newer job that runs", group, "case wouldHaveCancelled(l, w):", "case false:", story("restart-and-cancel-previous")},
		{"only cancel-previous replaces a late request", group, "if w.Mode != lease.ModeCancelPrevious {", "if false {", late},
		{"a late rollback is not replaced", group, "return w.Supersedable && ", "return ", late},
		{"a clock step replaces no request", group, "if askedAt.After(w.EnqueuedAt) {", "if false {", late},
		{"a stop cuts a pool only under free", work, "!= lease.FreeAfter {", "== lease.ReconcileAfter {", endless},
		{"a stop cuts a pool only by a fresh policy", work, "h.FreshPolicy", "h.Term.OnUncleanEnd", endless},
		{"an earlier set has no fresh policy", "sidecar/node/leaseset.go", " && !fetch.SentAt.Before(askedAt)", "", "./sidecar/node -run=TestFetchPolicy_"},
		{"a stop cuts only the pool of a named controller", work, "caller.IsController", "(caller.IsController || true)", endless},
		{"a stop cuts only a quiet loan", work, "c.QuietFor < loanQuietTime", "false", endless},
		{"a stop waits for the run of a borrower", work, "h.Binding.Detach > 0 && ", "", endless},
		{"a stop waits for the device of a job", work, "h.Job.IsLoan()", "(h.Job.IsLoan() || true)", endless},
		{"a read-only connection hides no write", work, " && c.IsFenced", "", endless},
	}
}
