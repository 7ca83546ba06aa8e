package mutants_test

// jobGuards keep the jobs of a machine apart, and the leases and keys of one job together (DESIGN 3,
// Request 6; 4.9).
func jobGuards() []mutant {
	const (
		nesting    = "sidecar/node/sharing.go"
		ties       = "sidecar/node/suspension.go"
		suspension = "sidecar/node/suspension.go"
	)
	return []mutant{
		{"a job enters only its own leases", nesting, "case r == o || r.UID != o.UID:\n\t\treturn false",
			"case r == o || r.UID != o.UID:\n\t\treturn false\n\tcase o.isDetached() && r.Lineage != o.Lineage && lease.PartOf(r.Lineage, o.Lineage):\n\t\treturn true",
			storyBreaks("job-enters-no-lease-of-its-pipeline", "I1")},
		{"the tests of a job use its device one at a time", "sidecar/node/jobdevices.go", "if other == outer || outer.request.isInside(other) {", "if true {",
			storyBreaks("tests-share-the-device-of-their-job", "I1")},
		{"a test gets no other device than its job's", "sidecar/node/requests.go", "n.sharing.enterJobDevices(r)", "",
			storyBreaks("tests-share-the-device-of-their-job", "expect")},
		{"a job releases only its own leases", "sidecar/ownership/job.go", "if r.Job.Includes(job) || slices.Contains(r.Leases, lease) {", "if true {", storyBreaks("job-releases-no-lease-of-its-pipeline", "I1")},
		{"a request with a parent enters no hold by its name", nesting, " && r.Parent == ownership.Key{}", "", node + " -run=TestFC33_ARequestWithAParent"},
		{"a restart keeps the job of a hold", "sidecar/node/restart.go", "Job:          c.Job,", "", node + " -run=TestFC33_OnlyProven"},
		{"a step waits for a hold that is ending", "sidecar/node/sharing.go", "if other.stage <= silencing && !r.isInside(other)", "if other.stage.isHeld() && !r.isInside(other)", node + " -run=TestAStepWithoutAWait"},
		{"a command resumes only with the leases inside and around it", ties, "if r != other {", "if false {", storyBreaks("grace-acquire-inside", "I5")},
		{"the acquires of a job are around its steps", ties, "n.tieToJob(r)", "", storyBreaks("grace-acquire-around", "I5")},
		{"a hold of a descendant is inside a command", ties, "n.tieToAncestors(r, r.callerChain)", "", node + " -run=TestGrace_NeedsEveryHold"},
		{"a restart keeps the ties of a hold", "sidecar/node/restart.go", "n.ties.tieRequest(h.request)", "", node + " -run=TestGrace_NeedsEveryHold"},
		{"a command that cannot resume is not paused", suspension, " && !h.request.lacksGrace", "", node + " -run=TestGrace_IsWithdrawn"},
		{"a suspended hold is lost with one that it needs", suspension, "if !wasHeld || !n.isActive() {", "if true {", storyBreaks("grace-run-around", "I5")},
		{"a hold without a report of its pause is lost", suspension, "n.timers.set(nil, checkPaused, n.fromNow(wait))", "", node + " -run=TestASidecarThatMissedTheDeadline"},
		{"a key stays in progress for the grace", "shared/idempotency/find.go", " + owner.LongestGrace()", "", storyBreaks("grace-key-inside", "acknowledged")},
	}
}
