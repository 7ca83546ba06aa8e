package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// LabelQueue is the requests that wait by labels, and that one device could serve.
type LabelQueue struct {
	Count int
	// First are the first of them, with their positions among all requests for any device. They are left out
	// for a user who does not read that queue.
	First []coordinator.Place
}

// addLabelQueues gives each device the requests that it could serve.
func (c *Coordinator) addLabelQueues(ctx context.Context, inv *inventory.Inventory, view View, rows []Device) error {
	byQueue := map[scope.Scope][]waitqueue.Waiter{}
	for i := range rows {
		queue := inv.QueueOf(rows[i].Device)
		waiters, isRead := byQueue[queue]
		if !isRead {
			var err error
			if waiters, err = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: queue, Limit: coordinator.MostAhead}); err != nil {
				return fmt.Errorf("read the queue %s: %w", queue, err)
			}
			byQueue[queue] = waiters
		}
		c.addLabelQueue(&rows[i], view, queue, waiters)
	}
	return nil
}

func (c *Coordinator) addLabelQueue(row *Device, view View, queue scope.Scope, waiters []waitqueue.Waiter) {
	rules, isVisible := c.core.DeviceRules(), view.Reads(queue)
	fits := func(a waitqueue.DeviceAsk) bool { return row.Labels.Contains(a.Labels) }
	for i, w := range waiters {
		if !slices.ContainsFunc(w.Devices, fits) || rules.CheckUsable(w, row.Device) != nil {
			continue
		}
		row.ByLabel.Count++
		if isVisible && len(row.ByLabel.First) < shownQueue {
			place := view.Place(w)
			place.Position = i + 1
			row.ByLabel.First = append(row.ByLabel.First, place)
		}
		if row.State == DeviceFree && len(w.Devices) > 1 && w.Parked == "" {
			row.State, row.Reason = DeviceKept, "an earlier job waits for several devices; until then only a job that names this one gets it"
		}
	}
}

// adviseLabelQueue names the first request that waits for a device by its labels.
func adviseLabelQueue(x Explanation) []string {
	if x.Device == nil || x.Device.ByLabel.Count == 0 {
		return nil
	}
	q := x.Device.ByLabel
	text := fmt.Sprintf("Requests that wait for a device with its labels: %d.", q.Count)
	if len(q.First) == 0 {
		return []string{text + " You cannot see their queue."}
	}
	w := q.First[0].Waiter
	return []string{fmt.Sprintf("%s The first one is %s on node %s, which wants %s. Another device may serve it. List them: forgeyard concurrency waiters --scope %s",
		text, w.Holder, w.Node, strings.Join(w.Selectors(), " and "), w.Asks[0].Scope)}
}
