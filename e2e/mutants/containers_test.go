package mutants_test

import (
	"os"
	"testing"
)

const (
	forwardFolder = "sidecar/internal/egress/forward/"
	confineFolder = "sidecar/internal/confine/"
	confineTest   = "./sidecar/internal/confine -run="
)

// containerGuards end what a job runs at a container engine, and keep a job to its own rights at a unix socket.
func containerGuards() []mutant {
	const foreground, forwardTest = forwardFolder + "foreground.go", egress + "/forward -run="
	return []mutant{
		{"a container in the foreground is killed with its lease", foreground, "if err := p.engine.Kill(ctx, p.process.ID); err != nil {", "if err := ctx.Err(); err != nil {",
			forwardTest + "TestForeground_IsKilledWithItsLease/loss"},
		{"a container that runs already is a service", foreground, " || p.before.IsRunning {", " {", forwardTest + "TestForeground_LeavesAContainerAlone"},
		{"a container without a client ends with an inner lease", "sidecar/internal/egress/release.go", "if isAbandoned || !l", "if isAbandoned && false || !l",
			forwardTest + "TestForeground_EndsWithAnInnerLease"},
		{"the run kills the containers of a sidecar that has died", confineFolder + "socketcall.go", "c.killContainers()\n", "",
			confineTest + "TestSocketCall_Kills"},
		{"the run opens a unix socket, and not the sidecar", forwardFolder + "jobroute.go", "return w.dialWithJobRights(ctx)", "return w.dialFromSidecar(ctx, w.address, control)",
			forwardTest + "TestJobSocket_NeverUsesTheRights"},
		{"the default fence covers the usual sockets", confineFolder + "socketrelay.go", "return r.coversUsualSockets() && r.isServedOutside(path)", "return false",
			confineTest + "TestPlanUsualCovers"},
		{"a socket of other scopes does not pass as unlisted", forwardFolder + "socketcaller.go", " && len(tables.sockets.listMatches(holds, paths)) == 0 {", " {",
			forwardTest + "TestJobSocket_OfOtherScopes"},
		{"the sidecar lends no rights at an unlisted socket", foreground, "return !w.isUnlistedSocket || ", "return true || ", forwardTest + "TestMayKillWithRights"},
	}
}

// otherUserGuards have tests that need root.
func otherUserGuards() []mutant {
	return []mutant{
		{"the run opens a unix socket as the user who asks", confineFolder + "credentials.go", "if c.isSameAs(readOwnCredentials()) {", "if true {",
			confineTest + "TestCredentials"},
	}
}

func TestEveryContainerGuardIsNeeded(t *testing.T) {
	list := containerGuards()
	if os.Geteuid() == 0 {
		list = append(list, otherUserGuards()...)
	}
	build(t, list).killAll(t, list)
}
