package mutants_test

// deliveryGuards deliver what a job has sent before its release, or fail the job.
func deliveryGuards() []mutant {
	const (
		inAwait, awaitTests   = "sidecar/internal/delivery/await.go", "./sidecar/internal/delivery -run=TestAwait_"
		inMeter, meterTests   = "sidecar/internal/delivery/meter.go", "./sidecar/internal/delivery -run=TestMeter_"
		inFlush, drainTests   = "sidecar/internal/confine/flush.go", "./sidecar/internal/confine -run=TestDrain_"
		inEgress, egressTests = "sidecar/internal/egress/", "./sidecar/internal/egress/forward -run="
	)
	return []mutant{
		{"progress restarts the timeout of a flush", inAwait, "if p.Taken > a.taken {", "if false {", awaitTests + "Follows"},
		{"a flush has no timeout while the hold is uncertain", inAwait, "if w.IsHeldBack() {", "if false {", awaitTests + "HasNoTimeout"},
		{"a flush counts the receive queue", inMeter, "return buffered + CountUnread(m.sender.Socket)", "return buffered", meterTests},
		{"a flush counts the send queue", inMeter, "max(forwarded-CountUnacked(*receiver), 0)", "forwarded", meterTests},
		{"a stream ends cleanly only where its sender has paused", inMeter, "return hasPaused && ", "return (hasPaused || true) && ", meterTests},
		{"a provider's own close drops nothing", inMeter, " || receiver != nil && isEndedByPeer(*receiver)", " || receiver != nil && false", meterTests},
		{"a stalled flush fails its job", inEgress + "deliveries.go", "d.giveUpTransfers(holds, stalled, ", "d.giveUpTransfers(holds, stalled[:0], ", egressTests + "TestFlush_Fails"},
		{"a cut fails its job", inEgress + "transfer.go", "if u.Meter.HasDropped() {", "if false {", egressTests + "TestHangUp_Resets"},
		{"a relay that drops data fails its job", inFlush, "n.relay.findDrop(selects); hasDropped {", "n.relay.findDrop(selects); hasDropped && false {", drainTests},
	}
}
