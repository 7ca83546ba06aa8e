package sites_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func letGo(pattern string) []string {
	return []string{"domains", "standby", pattern, "--none", "--reason", "the ship leaves"}
}

// letsGo lets the standby of a domain go, and waits until that has answered.
func (s *site) letsGo(pattern string) {
	s.w.Helper()
	s.retryCommand(letGo(pattern)...)
	require.Empty(s.w, s.waitForCondition(pattern, "ok").Standby)
}

// The first answer is lost. Later the letters of that time come again, when west is the standby anew.
func TestS11_LetGoTwice(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		w.cutLink()
		w.east.retryCommand(letGo(acme)...)
		question := w.east.writeQuestion()
		answer := w.west.answerQuestion(question)
		w.requireUnlessPaused(w.west.waitForCondition(acme, "elsewhere").Standby == "", "west has answered, and is still the standby")
		w.west.requireRejection("is not its standby", w.west.takeOver(acme, time.Now().Add(-time.Hour))...)

		w.east.restart()
		w.east.awaitsAnswer(prod) // for all that it knows, it has a standby
		require.Empty(w, w.east.carriesUntil(acme, "ok").Standby)
		w.east.requireGrant(prod)

		w.healLink()
		w.east.namesStandby(acme)
		w.cutLink()
		w.east.learnAnswer(answer)
		w.east.learnAnswer(w.west.answerQuestion(question))
		east, errEast := w.east.listDomains()
		west, errWest := w.west.listDomains()
		require.NoError(w, errEast)
		require.NoError(w, errWest)
		if east[acme].Standby == "" && west[acme].Standby != "" {
			w.exitOnViolation(fmt.Errorf("east asks nobody, and west may take over: %+v and %+v", east[acme], west[acme]))
		}
		require.Equal(w, "west", east[acme].Standby, "old letters let nobody go")

		w.healLink()
		w.east.letsGo(acme)
		require.Empty(w, w.waitForAgreement(acme)[acme].Standby)
		w.east.requireGrant(prod)
	})
}

// The judge sees to it that the epochs rise throughout.
func TestS11_ASiteWorksAloneThroughARestartAndARestore(t *testing.T) {
	onBothStores(t, layout{ownServer: true}, func(w *world) {
		w.east.namesStandby(acme)
		w.east.letsGo(acme)
		w.cutLink()
		w.east.requireGrant(prod)
		before := w.east.backUp()

		w.east.restart()
		w.east.startHolder(prod)
		w.east.restore(before) // it forgets that holder
		alone := w.east.requireGrant(prod)
		w.west.sendsOn(prod)

		w.healLink()
		require.Equal(w, "east", w.waitForAgreement(acme)[acme].Site, "there is nothing to merge")
		w.east.requireRejection("--end-recovery", w.east.handoverArgs(acme)...)
		w.east.endRecovery()
		w.east.handsOver(acme)
		require.Greater(w, w.west.requireGrant(prod).generation(), alone.generation())
	})
}
