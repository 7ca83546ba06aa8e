package leader_test

import (
	"bytes"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// restartUntilConfirmed returns when the authority has confirmed the hold of the previous process.
func (f *fixture) restartUntilConfirmed() {
	f.t.Helper()
	f.restart()
	f.awaitHold("the hold is not confirmed", func(h ownership.Entry) bool { return h.Term.State == ownership.Owned })
}

func TestRestart_LeaderWritesBeforeItsNextRenewal(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	c.lead()
	old := c.startChild()
	token := c.leadAgain()
	child := c.startChild()
	f.restartUntilConfirmed()
	c.requireWrites(token)
	child.requireWrites(token)
	old.requireNoWrite(beforeElection)
}

func TestRestart_DoesNotProlongTheLease(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	token := c.lead()
	f.clock.Advance(10 * time.Second)
	require.Equal(t, http.StatusOK, c.renew().Status)
	f.clock.Advance(leaseDuration - time.Second)
	f.restartUntilConfirmed()
	require.Equal(t, token, c.createPod().Body)
	f.clock.Advance(time.Second)
	f.requireRefusal(c.createPod(), 412, wasLost)
}

func TestRestart_NeedsARenewalWithoutAUsableState(t *testing.T) {
	for name, edit := range map[string]func([]byte) []byte{
		"damaged":      func(text []byte) []byte { return text[:len(text)/2] },
		"another boot": func(text []byte) []byte { return bytes.Replace(text, []byte(`"boot_id":"`), []byte(`"boot_id":"x`), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			c := f.startController("a")
			token := c.lead()
			old := c.startChild()
			f.editState(edit)
			f.restartUntilConfirmed()
			f.requireRefusal(c.createPod(), 412, notLeader)
			require.Equal(t, token, c.lead())
			f.requireRefusal(old.createPod(), 412, beforeElection)
		})
	}
}

// A crash can leave the state of one hold beside the record of the next one.
func TestRestart_GivesNoLaterHoldToAnOldChild(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	c.lead()
	old := c.startChild()
	outdated, err := os.ReadFile(f.stateFile())
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, c.send(leaseRequest("")).Status)
	c.lead()
	f.editState(func([]byte) []byte { return outdated })
	f.restartUntilConfirmed()
	f.requireRefusal(old.createPod(), 412, wasLost)
}

// editState stops the server, so that it does not write the file again.
func (f *fixture) editState(edit func([]byte) []byte) {
	f.stop()
	text, err := os.ReadFile(f.stateFile())
	require.NoError(f.t, err)
	require.NoError(f.t, os.WriteFile(f.stateFile(), edit(text), 0o600))
}
