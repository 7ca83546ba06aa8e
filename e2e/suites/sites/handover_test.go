package sites_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestS7_HoldersFinishFirst(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.east.namesStandby(acme)
		holder := w.east.startHolder(prod)
		waiter := w.startJob(w.east.nodes[0], prod, plain, waitTimeout)
		w.retryUntilSuccess(func() error {
			if out := w.east.retryCommand("concurrency", "waiters", "--scope", prod); !strings.Contains(out, prod) {
				return fmt.Errorf("nobody waits: %s", out)
			}
			return nil
		})
		left := w.east.retryCommand(w.east.handoverArgs(acme, "--no-wait")...)
		holder.goesOn()
		require.Contains(w, left, "east-1", "it shows who is left")

		late := w.startJob(w.east.nodes[0], staging, plain, 3*time.Second)
		require.False(w, late.waitForGrant(), "east grants something new")
		early := w.startJob(w.west.nodes[0], prod, plain, 3*time.Second)
		early.waitForGrant() // the judge sees it if that overlaps the holder
		holder.goesOn()
		w.requireUnlessPaused(late.code == busy && strings.Contains(late.String(), "is being handed over to site west"), "exit code %d: %s", late.code, late)
		w.requireUnlessPaused(early.finish() == refused, "west does not refuse: %s", early)

		w.requireUnlessPaused(holder.finish() == 0, "the holder has not finished: %s", holder)
		w.east.handsOver(acme) // a repeat only waits
		require.False(w, waiter.waitForGrant())
		w.requireUnlessPaused(waiter.code == refused && strings.Contains(waiter.String(), "belongs to site west"), "exit code %d: %s", waiter.code, waiter)
		require.Greater(w, w.west.requireGrant(prod).generation(), holder.generation())
		w.east.sendsOn(prod)
	})
}

// Nobody grants until the new owner has fetched the domain. If it never does, the old one takes it back.
func TestS7_TheLastMessageIsLost(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		loses := func(from *site) {
			holder := from.startHolder(prod)
			from.retryCommand(from.handoverArgs(acme, "--no-wait")...)
			w.cutLink()
			holder.goesOn()
			holder.finish()
			w.retryUntilSuccess(func() error {
				rows, err := from.listDomains()
				w.requireUnlessPaused(rows[acme].Condition != "unconfirmed", "%s came back", from.name)
				if err == nil && rows[acme].Condition != "unfetched" {
					err = fmt.Errorf("not handed over: %+v", rows[acme])
				}
				return err
			})
			from.sendsOn(prod)
			from.other.sendsOn(prod)
		}
		w.east.namesStandby(acme)
		loses(w.east)
		w.healLink()
		require.Equal(w, "west", w.waitForAgreement(acme)[acme].Site)

		loses(w.west)
		w.west.takesOver(acme, w.east.kill())
		w.west.startHolder(prod)
		w.healLink()
		w.east.start()
		w.east.sendsOn(prod)
	})
}

// The link is cut from before the handover until after it.
func TestS7_AHandoverByFiles(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.waitForAgreement("*")
		before := w.east.requireGrant(prod)
		w.cutLink()
		w.east.requireRejection("--offline", w.east.handoverArgs(acme, "--no-wait")...)
		w.east.retryCommand(w.east.handoverArgs(acme, "--no-wait", "--offline")...)
		w.east.waitForCondition(acme, "unfetched")
		w.east.sendsOn(prod)
		w.west.sendsOn(prod)

		w.west.carriesUntil(acme, "ok")
		after := w.startJob(w.west.nodes[0], prod, plain, waitTimeout/3)
		w.requireUnlessPaused(after.waitForGrant(), "west does not grant: %s", after)
		require.Greater(w, after.generation(), before.generation())
		require.Equal(w, "west", w.east.carriesUntil(acme, "elsewhere").Site)
	})
}
