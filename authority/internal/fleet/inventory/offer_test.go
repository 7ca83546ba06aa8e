package inventory_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
)

func drawLabels(dice *rand.Rand) map[string]string {
	labels := map[string]string{}
	for range dice.IntN(4) {
		labels[[]string{"model", "os", "rack"}[dice.IntN(3)]] = fmt.Sprint(dice.IntN(2))
	}
	return labels
}

func TestOffers_AgreeWithAScan(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		dice := rand.New(rand.NewPCG(seed, 0))
		var entries []inventory.Entry
		for i := range 1 + dice.IntN(12) {
			entries = append(entries, inventory.Entry{Scope: fmt.Sprint("acme/device:d", i), Labels: drawLabels(dice)})
		}
		devices, _ := inventory.Parse(entries)
		inv := inventory.New(devices)
		queue, list, free := inv.QueueOf(devices[0]), inventory.NewFreeList(inv), slices.Clone(devices)
		for _, d := range devices {
			list.Record(inventory.Observation{Device: d, Free: true})
		}
		for step := range 40 {
			used := inventory.Observation{Device: devices[dice.IntN(len(devices))], Free: dice.IntN(3) > 0, Epoch: epoch.Epoch(step + 1)}
			list.Record(used)
			free = slices.DeleteFunc(free, func(d *inventory.Device) bool { return d == used.Device })
			if used.Free {
				free = append(free, used.Device)
			}
			selector, _ := device.NewLabels(drawLabels(dice))
			collect := func(o inventory.Offer) []*inventory.Device { return slices.Collect(o(selector)) }
			require.Equal(t, collect(inventory.NewOffer(free)), collect(list.Offer(queue)), "seed %d: %s", seed, selector)
			require.Equal(t, collect(inventory.NewOffer(devices)), collect(inv.OfferPool(queue)), "seed %d: %s", seed, selector)
		}
	}
}
