package scenario_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/device"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/promise"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// anHour is how long users wait for a board: it may be in its reset.
var anHour = []string{"--wait", "1h"}

// A day in a device lab, told in testdata/lab.txt: whatever happens, a board has one
// writer at a time, and is reset before the next one.
//
// Promise: A device has one user at a time, whether the last one finished, was removed by force, or lost its host.
// Limit: If a job bypasses the sidecar, for example over USB, nothing refuses its commands. Only forgeyard run stops
// it.
func TestFC25_FC40_FC80_FC81_FC82_FC83_ADayInTheDeviceLab(t *testing.T) {
	if !ownnet.Enter(t) {
		return
	}
	l := startLab(t)
	soak, began := l.soakTest()
	l.nightlyRun()
	l.kickedUser()
	l.powerCut()
	l.brokenBoard()
	l.twoBoards()
	l.newCable()
	l.endOfSoakTest(soak, began)
	promise.Kept(t, device.Judge(l.seen.Log()))
	l.requireMatchesFile("testdata/lab.txt")
}

// soakTest takes a board, and then does nothing.
func (l *lab) soakTest() (*job, device.Entry) {
	l.addHeading("Tester1 takes board-4 for a soak test. Nothing will happen there for long.")
	soak := l.hosts["host-a"].startJob("tester1", "board-4", anHour, "demo", "device", "install:soak", "console:")
	return soak, l.waitForCommand("board-4", "console:")
}

// nightlyRun waits for its time, and takes the board over from its former holder;
// who came earlier waits until it has ended.
func (l *lab) nightlyRun() {
	l.addHeading("Board-1 is reserved for the nightly run. Tester2, who has it, may finish. Tester3 asks before the nightly run does.")
	tester2 := l.hosts["host-a"].startJob("tester2", "board-1", anHour, "demo", "device", "install:try", "console:")
	taken := l.waitForCommand("board-1", "install:try")
	made, list := &pb.CreateReservationResponse{}, &pb.ListReservationsResponse{}
	l.runForJSON(made, "reserve", "acme/device:board-1", "--from", "2s", "--for", "1h", "--owner", "nightly run")
	tester3 := l.hosts["host-c"].startJob("tester3", "board-1", anHour, "demo", "device", "install:app3")
	tester3.waitUntilQueued()
	nightly := l.hosts["host-b"].startJob("nightly", "board-1", []string{"--reservation", made.GetReservation().GetId(), "--wait", "1h"}, "demo", "device", "shell:apps", "install:release")
	l.waitUntil(func() bool {
		l.runAsOperator(list, "reservations")
		return list.GetReservations()[0].GetState() == "active"
	})
	l.addLine("    its time has come, and tester2 finishes")
	tester2.closeInput()
	tester2.requireExit(0)
	reset, first := l.waitForCommand("board-1", "reset:"), l.waitForCommand("board-1", "shell:apps")
	require.Equal(l.t, device.Writer{Epoch: taken.Writer.Epoch, Reset: true}, reset.Writer, "by tester2's own session")
	nightly.expectLine("none")
	nightly.requireExit(0)
	l.tookAtMost(5*time.Second, "from the reset of the board to the first command of the nightly run", first.At.Sub(reset.At))
	l.waitForCommand("board-1", "install:app3")
	tester3.requireExit(0)
}

// kickedUser: his console is cut, what he left in the background is stopped, and
// what he left elsewhere reaches nobody.
func (l *lab) kickedUser() {
	l.addHeading("Tester4 went home with a console open on board-2 and a program in the background. Tester5 needs the board.")
	tester4 := l.hosts["host-a"].startJob("tester4", "board-2", anHour, "sh", "-c", "echo console at $FORGEYARD_ADDR_CONSOLE; setsid sleep 1000 & demo device console:")
	_, address, _ := strings.Cut(tester4.expectLine("console at"), "at ")
	old := l.waitForCommand("board-2", "console:")
	tester5 := l.hosts["host-c"].startJob("tester5", "board-2", anHour, "demo", "device", "install:app5")
	tester5.waitUntilQueued()
	l.interruptWait()
	finish := l.slowReset("board-2")
	l.runForJSON(&pb.ForceReleaseResponse{}, "force-release", "acme/device:board-2", "--epoch", fmt.Sprint(old.Writer.Epoch), "--reason", "tester4 went home")
	cut := l.waitForEntry("board-2", func(e device.Entry) bool { return e.Left && e.Writer == old.Writer })
	l.tookAtMost(time.Second, "from the decision to the end of the console", cut.At.Sub(l.lastDecisionTime("board-2", "lease-draining")))
	tester4.requireExit(115)
	require.Greater(l.t, l.waitForCommand("board-2", "reset:").Writer.Epoch, old.Writer.Epoch)
	late := l.hosts["host-a"].newCommand(l.b.Bin+"/demo", "-board", address, "device", "shell:late")
	late.Env = append(late.Env, fmt.Sprint("FORGEYARD_EPOCH=", old.Writer.Epoch))
	out, err := late.CombinedOutput()
	require.Error(l.t, err)
	l.addLine("    while the board is reset, a tool of that job tries again: %s", strings.TrimSpace(string(out)))
	finish()
	l.waitForCommand("board-2", "install:app5")
	tester5.requireExit(0)
}

// interruptWait: Ctrl-C ends a wait, and nothing was started.
func (l *lab) interruptWait() {
	tester6 := l.hosts["host-b"].startJob("tester6", "board-2", anHour, "demo", "device", "install:app6")
	tester6.waitUntilQueued()
	began := time.Now()
	tester6.interrupt()
	tester6.requireExit(130)
	l.tookAtMost(time.Second, "from Ctrl-C to the end", time.Since(began))
}

// powerCut: what a dead host held is reset by another one, under a new epoch; what
// nobody else can reset, by itself when it is back.
func (l *lab) powerCut() {
	l.addHeading("Host-b loses its power. Jobs ran there on board-3, and on usb-1, which only host-b can reset.")
	b := l.hosts["host-b"]
	b.startJob("tester7", "board-3", anHour, "demo", "device", "console:")
	b.startJob("tester8", "usb-1", anHour, "demo", "device", "console:")
	lost := l.waitForCommand("board-3", "console:")
	l.waitForCommand("usb-1", "console:")
	tester9 := l.hosts["host-c"].startJob("tester9", "board-3", anHour, "demo", "device", "install:app9")
	tester9.waitUntilQueued()
	tester10 := l.hosts["host-c"].startJob("tester10", "usb-1", anHour, "demo", "device", "install:app10")
	tester10.waitUntilQueued()
	began := time.Now()
	b.powerOff()
	next, reset := l.waitForCommand("board-3", "install:app9"), l.waitForCommand("board-3", "reset:")
	require.NotEqual(l.t, b.address, reset.Host)
	require.Greater(l.t, reset.Writer.Epoch, lost.Writer.Epoch)
	l.addLine("    another host resets board-3 under a new epoch")
	l.tookAtMost(20*time.Second, "from the power cut to tester9's first command", next.At.Sub(began))
	tester9.requireExit(0)
	l.waitUntil(func() bool { return l.explainBoard("usb-1").GetState() == "blocked-for-reconciliation" })
	l.addLine("    usb-1 waits: %s", l.explainBoard("usb-1").GetReason())
	b.powerOn()
	l.waitForCommand("usb-1", "install:app10")
	require.Equal(l.t, b.address, l.waitForCommand("usb-1", "reset:").Host)
	l.addLine("    host-b has power again, and resets it")
	tester10.requireExit(0)
}

// brokenBoard: nobody gets a board whose reset failed before somebody has repaired
// it.
func (l *lab) brokenBoard() {
	l.addHeading("Board-3 does not come back from its reset after Tester11's job.")
	l.hosts["host-a"].startJob("tester11", "board-3", anHour, "demo", "device", "install:app11", "brick:").requireExit(0)
	l.waitUntil(func() bool { return l.explainBoard("board-3").GetState() == "quarantined" })
	l.hosts["host-c"].startJob("tester12", "board-3", anHour, "demo", "device", "install:app12").requireExit(118)
	l.addLine("    somebody flashes it by hand")
	l.runForJSON(&pb.ReconcileScopeResponse{}, "reconcile", "acme/device:board-3", "--reason", "no answer after a reset")
	l.runForJSON(&pb.ResolveScopeResponse{}, "resolve", "acme/device:board-3", "--reopen", "flashed by hand, boots again")
	l.hosts["host-c"].startJob("tester12", "board-3", anHour, "demo", "device", "install:app12").requireExit(0)
}

// twoBoards are had together or not at all.
func (l *lab) twoBoards() {
	l.addHeading("Tester13's test needs two boards, one of which Tester14 still has.")
	tester14 := l.hosts["host-a"].startJob("tester14", "board-2", anHour, "demo", "device", "install:app14", "console:")
	l.waitForCommand("board-2", "install:app14")
	tester13 := l.hosts["host-c"].startJob("tester13", "board-1", []string{"--scope", "acme/device:board-2", "--wait", "1h"}, "sh", "-c",
		"demo device shell:call; FORGEYARD_EPOCH=$FORGEYARD_2_EPOCH demo -board $FORGEYARD_2_ADDR_CONSOLE device shell:answer")
	tester13.waitUntilQueued()
	tester14.closeInput()
	tester14.requireExit(0)
	l.waitForCommand("board-1", "shell:call")
	l.waitForCommand("board-2", "shell:answer")
	tester13.requireExit(0)
}

// newCable: a drain lets the running job finish, and outlives the authority, as do
// leases and those who wait.
func (l *lab) newCable() {
	l.addHeading("Board-1 needs a new cable. Tester15 may finish, Tester16 waits already; nobody else begins.")
	tester15 := l.hosts["host-a"].startJob("tester15", "board-1", anHour, "demo", "device", "install:app15", "console:")
	l.waitForCommand("board-1", "install:app15")
	tester16 := l.hosts["host-c"].startJob("tester16", "board-1", []string{"--wait", "1h", "--patient"}, "demo", "device", "install:app16")
	tester16.waitUntilQueued()
	l.runForJSON(&pb.CreateReservationResponse{}, "drain", "acme/device:board-1", "--cause", "maintenance", "--note", "new cable")
	l.hosts["host-b"].startJob("tester17", "board-1", anHour, "demo", "device", "install:app17").requireExit(117)
	l.restartAuthority()
	l.hosts["host-b"].startJob("tester17", "board-4", nil, "demo", "device", "install:app17").requireExit(113)
	tester15.closeInput()
	tester15.requireExit(0)
	l.waitUntil(func() bool { return l.explainBoard("board-1").GetHolder() == nil })
	l.hosts["host-b"].startJob("tester17", "board-1", nil, "demo", "device", "install:app17").requireExit(117)
	began := time.Now()
	l.runForJSON(&pb.ReleaseReservationResponse{}, "undrain", "acme/device:board-1", "--reason", "it has a new cable")
	l.tookAtMost(5*time.Second, "from there to tester16's first command", l.waitForCommand("board-1", "install:app16").At.Sub(began))
	tester16.requireExit(0)
}

func (l *lab) restartAuthority() {
	require.NoError(l.t, l.b.Authority.Kill())
	require.NoError(l.t, l.b.Authority.Restart(l.t.Context()))
	for _, h := range l.hosts {
		l.waitUntil(func() bool { s, err := h.Local().Status(l.t.Context()); return err == nil && s.GetConnected() })
	}
	l.addLine("    the authority is killed, and starts again")
}

// endOfSoakTest: what keeps a board is that its job lives (FC-83).
func (l *lab) endOfSoakTest(soak *job, began device.Entry) {
	l.addHeading("Tester1's soak test ends.")
	soak.sendLine("uptime")
	woken := l.waitForCommand("board-4", "uptime")
	l.addDuration("silent all the time, and still the same lease", woken.At.Sub(began.At))
	require.Equal(l.t, began.Writer, woken.Writer)
	soak.closeInput()
	soak.requireExit(0)
	l.waitForCommand("board-4", "reset:")
}

// slowReset makes the next resets of a board last until finish is called.
func (l *lab) slowReset(board string) (finish func()) {
	done := make(chan struct{})
	l.boards[board].OnReset(func() { <-done })
	return sync.OnceFunc(func() { close(done) })
}
