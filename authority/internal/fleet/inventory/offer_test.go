package inventory_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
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

func drawSelector(dice *rand.Rand) device.Selector {
	forms := []string{"%s=0", "%s=1", "%s!=0", "%s in (0,1)", "%s in (1,2)", "%s notin (0,1)", "%s", "!%s"}
	var terms []string
	for _, name := range slices.Sorted(maps.Keys(drawLabels(dice))) {
		terms = append(terms, fmt.Sprintf(forms[dice.IntN(len(forms))], name))
	}
	return device.Selector(strings.Join(terms, ","))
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
		queue := inv.QueueOf(devices[0])
		list := inventory.NewFreeList(inv)
		free := slices.Clone(devices)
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
			selector := drawSelector(dice)
			collect := func(o inventory.Offer) []*inventory.Device { return slices.Collect(o(selector)) }
			require.Equal(t, collect(inventory.NewOffer(free)), collect(inventory.NewOffer(list.ListCandidates(queue, selector))), "seed %d: %s", seed, selector)
			require.Equal(t, collect(inventory.NewOffer(devices)), collect(inv.OfferPool(queue)), "seed %d: %s", seed, selector)
		}
	}
}
