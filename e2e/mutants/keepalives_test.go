package mutants_test

import "testing"

// keepAliveGuards end the holds of a frozen client, and no others.
func keepAliveGuards() []mutant {
	const clients = "sidecar/node/clients.go"
	const withSidecar = "./sidecar/client -run=TestKeepAlive_"
	return []mutant{
		{"a silent client loses its holds", clients, "n.loseHolds(first.request)", "_ = first", story("silent-client-loses-its-hold")},
		{"a keep-alive keeps the holds", clients, "c.silentChecks = 0", "", storyBreaks("silent-client-loses-its-hold", "silence")},
		{"silence ends no hold on a device", clients, "Kind() == scope.Device {", "Kind() == scope.Device && false {", storyBreaks("silent-client-keeps-its-device", "silence")},
		{"silence ends no hold with work", clients, "return slices.ContainsFunc(n.holds.byLease[h.lease], n.hasWork)", "return false", storyBreaks("silent-client-keeps-its-command", "silence")},
		{"silence ends no hold with a command inside", clients, "if inner.isInside(h) &&", "if false &&", story("silent-client-keeps-the-command-inside")},
		{"the job of a silent client has lost its lease", "sidecar/node/jobs.go", " && h.term.State != ownership.Lost", "", storyBreaks("silent-client-fences-the-job-inside", "I3")},
		{"silence ends no hold with an unknown declared effect", "sidecar/keeper/keeper.go", " || e.State == effect.Unknown", "", withSidecar},
		{"a paused client is not silent", clients, "if !n.trust.isCertain() {", "if false {", storyBreaks("paused-client-is-not-silent", "silence")},
		{"silence ends no hold with a declared effect", "sidecar/keeper/keeper.go", "return e.Declared &&", "return false &&", withSidecar},
		{"the Go client sends keep-alives", "sidecar/client/follow.go", "h.startKeepAlive(m)", "", withSidecar},
	}
}

func TestEveryMutantOfKeepAlivesIsKilled(t *testing.T) {
	build(t, keepAliveGuards()).killAll(t, keepAliveGuards())
}
