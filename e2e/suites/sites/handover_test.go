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
		holder := w.east.holds(prod)
		waiter := w.starts(w.east.nodes[0], prod, plain, waitTimeout)
		w.until(func() error {
			if out := w.east.insists("concurrency", "waiters", "--scope", prod); !strings.Contains(out, prod) {
				return fmt.Errorf("nobody waits: %s", out)
			}
			return nil
		})
		left := w.east.insists(w.east.handover(acme, "--no-wait")...)
		holder.goesOn()
		require.Contains(w, left, "east-1", "it shows who is left")

		late := w.starts(w.east.nodes[0], staging, plain, 3*time.Second)
		require.False(w, late.holds(), "east grants something new")
		early := w.starts(w.west.nodes[0], prod, plain, 3*time.Second)
		early.holds() // the judge sees it if that overlaps the holder
		holder.goesOn()
		w.calmly(late.code == busy && strings.Contains(late.String(), "is being handed over to site west"), "exit code %d: %s", late.code, late)
		w.calmly(early.finishes() == refused, "west does not refuse: %s", early)

		w.calmly(holder.finishes() == 0, "the holder has not finished: %s", holder)
		w.east.handsOver(acme) // a repeat only waits
		require.False(w, waiter.holds())
		w.calmly(waiter.code == refused && strings.Contains(waiter.String(), "belongs to site west"), "exit code %d: %s", waiter.code, waiter)
		require.Greater(w, w.west.grants(prod).generation(), holder.generation())
		w.east.sendsOn(prod)
	})
}

// Nobody grants until the new owner has fetched the domain. If it never does, the old one takes it back.
func TestS7_TheLastMessageIsLost(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		loses := func(from *site) {
			holder := from.holds(prod)
			from.insists(from.handover(acme, "--no-wait")...)
			w.cut()
			holder.goesOn()
			holder.finishes()
			w.until(func() error {
				rows, err := from.domains()
				w.calmly(rows[acme].Condition != "unconfirmed", "%s came back", from.name)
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
		w.heal()
		require.Equal(w, "west", w.agree(acme)[acme].Site)

		loses(w.west)
		w.west.takesOver(acme, w.east.kill())
		w.west.holds(prod)
		w.heal()
		w.east.start()
		w.east.sendsOn(prod)
	})
}

// The link is cut from before the handover until after it.
func TestS7_AHandoverByFiles(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		w.agree("*")
		before := w.east.grants(prod)
		w.cut()
		w.east.refuses("--offline", w.east.handover(acme, "--no-wait")...)
		w.east.insists(w.east.handover(acme, "--no-wait", "--offline")...)
		w.east.sees(acme, "unfetched")
		w.east.sendsOn(prod)
		w.west.sendsOn(prod)

		w.west.carriesUntil(acme, "ok")
		after := w.starts(w.west.nodes[0], prod, plain, waitTimeout/3)
		w.calmly(after.holds(), "west does not grant: %s", after)
		require.Greater(w, after.generation(), before.generation())
		require.Equal(w, "west", w.east.carriesUntil(acme, "elsewhere").Site)
	})
}
