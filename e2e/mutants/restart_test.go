package mutants_test

// restartGuards let a waiting job outlast a restart of its sidecar (DESIGN 3, Request 2).
func restartGuards() []mutant {
	const former = "sidecar/node/formerrequests.go"
	return []mutant{
		{"a job is no deadlock with its former request", "sidecar/node/refusals.go", "case n.former.isOwnGrant(r, a):", "case false:", storyBreaks("crash-before-a-grant-is-heard", "deadlock")},
		{"a grant waits for the caller of a former request", "sidecar/node/leaseset.go", "if n.former.leases[l.ID] {", "if false {", story("crash-keeps-a-turn-under-free")},
		{"only the same caller resumes a request", former, " && w.Asked == r.resumeDigest()", "", node + " -run=TestRestart_ResumesOnly"},
	}
}
