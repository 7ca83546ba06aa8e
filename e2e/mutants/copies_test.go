package mutants_test

// copyGuards keep datagrams, and data that waits for a provider, behind the gate.
func copyGuards() []mutant {
	const (
		datagrams = "sidecar/internal/egress/forward/datagrams.go"
		paced     = "sidecar/internal/egress/pacedsocket.go"
		resets    = "sidecar/internal/egress/forward/resets.go"
		test      = "./sidecar/internal/egress/forward -run="
	)
	return []mutant{
		{"each datagram asks the gate", datagrams, "permit.Check(); refused != nil {", "permit.Check(); false {", test + "TestDatagrams_EachAsk"},
		{"the port of a provider takes no datagram", datagrams, "if !reading.dest.provider.isAnyHost() {", "if false {", test + "TestDatagrams_AreRefused"},
		{"a datagram does not outlast a lost lease of its job", datagrams, "if f.cfg.Gate.PrecedesLoss(w.hold.Key, d.SentAt) {", "if false {",
			"./sidecar/cmd/forgeyard -run=TestFence_DropsTheDatagrams"},
		{"the kernel gets no byte beyond the window", paced, "if s.hasSeenWindow && !isBroken {", "if false {", test + "TestOutage_Spares"},
		{"a request that a reset cuts is unknown", "sidecar/internal/egress/forward/outcome.go",
			"return providerStillOpen, c.lingered.Load()", "return providerClosed, c.lingered.Load()", test + "TestReset_OfAJob"},
		{"a reset waits for a response", resets, "c.observer.awaitResponse()", "", test + "TestReset_WaitsFor"},
	}
}
