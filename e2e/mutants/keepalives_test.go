package mutants_test

// keepAliveGuards end the holds of a frozen client, and no others.
func keepAliveGuards() []mutant {
	const clients = "sidecar/node/clients.go"
	const withSidecar = "./sidecar/client -run=TestKeepAlive_"
	const onlyFree = "silent-client-loses-only-free-scopes"
	const byPolicy = "./sidecar/node -run=TestSilentClient_IsJudgedByThePresentPolicy"
	const deadline = "sidecar/client/deadline.go"
	const afterPause = "./sidecar/client -run=TestDeadlineGuard_"
	const tickets = "sidecar/node/tickets.go"
	const restart = "restart-under-a-silent-client"
	const byTicket = "./sidecar/node -run=TestTicket_"
	return []mutant{
		{"a silent client loses its holds", clients, "n.loseHolds(first.request)", "_ = first", story("silent-client-loses-its-hold")},
		{"a keep-alive keeps the holds", clients, "c.silentChecks = 0", "", storyBreaks("silent-client-loses-its-hold", "silence")},
		{"silence ends no hold on a device", clients, "Kind() == scope.Device {", "Kind() == scope.Device && false {", storyBreaks("silent-client-keeps-its-device", "silence")},
		{"silence ends no hold with work", clients, "return slices.ContainsFunc(n.holds.byLease[h.lease], n.hasWork)", "return false", storyBreaks("silent-client-keeps-its-command", "silence")},
		{"silence ends no hold with a command inside", clients, "if inner.isInside(h) &&", "if false &&", story("silent-client-keeps-the-command-inside")},
		{"the job of a silent client has lost its lease", "sidecar/node/jobs.go", " && h.term.State != ownership.Lost", "", storyBreaks("silent-client-fences-the-job-inside", "I3")},
		{"silence ends no hold with an unknown declared effect", "sidecar/keeper/keeper.go", " || e.State == effect.Unknown", "", withSidecar},
		{"a paused client is not silent", clients, "if !n.trust.isCertain() || ", "if ", storyBreaks("paused-client-is-not-silent", "silence")},
		{"silence ends no hold with a declared effect", "sidecar/keeper/keeper.go", "return e.Declared &&", "return false &&", withSidecar},
		{"the Go client sends keep-alives", "sidecar/client/follow.go", "h.startKeepAlive(m)", "", withSidecar},

		{"a busy client keeps a scope that is not free", clients, "if r.Binding.SilenceNeedsFree &&", "if false &&", storyBreaks(onlyFree, "silence")},
		{"only a busy client keeps a scope for its policy", clients, "if r.Binding.SilenceNeedsFree &&", "if true &&", story(onlyFree)},
		{"each scope of a busy client counts", clients, "(r.holds, isNotFree)", "(r.holds[:1], isNotFree)", storyBreaks(onlyFree, "silence")},
		{"a busy client loses a free scope", clients, "!= lease.FreeAfter }", "!= lease.FreeAfter || true }", story(onlyFree)},
		{"an unknown policy is not free", clients, "!= lease.FreeAfter }", `!= lease.FreeAfter && h.term.OnUncleanEnd != "" }`, byPolicy},
		{"silence is judged by the present policy", clients, "n.sets.fetchAfterHeartbeat()", "", byPolicy},
		{"a set names the policies", "authority/internal/coordinator/nodes/session.go", "got.Leases[i].OnUncleanEnd =", "_ =", story("silent-client-after-a-restart")},
		{"a caller is told that its hold outlasts silence", "sidecar/node/registry.go", "out.OutlastsSilence =", "_ =", storyBreaks("silent-client-keeps-its-device", "silence")},

		{"a restart keeps the hold of a silent client", "sidecar/node/callers.go", "if n.tickets.awaitsCaller(r) {", "if false {", story(restart)},
		{"a restart keeps no hold without a ticket", tickets, `r.Ticket == "" || !r.isCallerAlive`, "!r.isCallerAlive", story(restart)},
		{"a ticket keeps no hold of a dead caller", "sidecar/node/callers.go", "r.isCallerAlive = false", "", story(restart)},
		{"a ticket keeps no hold that silence ends", tickets, " && n.clients.outlastsSilence(r)", "", story(restart)},
		{"a ticket keeps no hold of a supervisor", tickets, " || r.Binding.Supervised", "", byTicket},
		{"a returned ticket keeps no hold", tickets, `r.Ticket = ""`, "", story(restart)},
		{"a repeated request takes the ticket", tickets, "n.returnTicket(id)", "", byTicket},
		{"the return of a ticket is stored", tickets, "n.records.putHold(h)", "", byTicket},

		{"a client asks after a pause", deadline, "g.askSidecar(timeout)", "_ = timeout", afterPause},
		{"a client asks only after a pause", deadline, "return wasPaused &&", "return (wasPaused || true) &&", afterPause},
		{"a client asks only about a hold that outlasts silence", deadline, "!latest.outlastsSilence ||", "", afterPause},
		{"a client does not ask during work", deadline, " && !g.h.hasWork()", "", afterPause},
		{"a client does not ask after an end time", deadline, " || hasReachedEnd", " || hasReachedEnd && false", afterPause},
	}
}
