package keeper

import (
	"cmp"
	"slices"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/internal/cache"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// restore takes over the holds of the process before this one. They are
// Uncertain until the authority confirms them. What was lost or being given
// back is given back; those whose process is gone are
// abandoned at once, those of a stream wait for their holder to attach again
// within uncertain_after, or for as long as its command may work (DESIGN 6.9). After a reboot all of them are lost, and
// their holders are told so.
func (k *Keeper) restore() error {
	if err := k.restoreCovers(); err != nil {
		return err
	}
	former, ok, err := k.cfg.Cache.Session()
	if err != nil {
		return err
	}
	if !ok {
		return nil
	}
	k.former = former
	if former.BootID == k.cfg.BootID {
		if k.ghosts, err = k.cfg.Cache.Waiting(); err != nil {
			return err
		}
	}
	holds, err := k.cfg.Cache.Holds()
	if err != nil {
		return err
	}
	slices.SortStableFunc(holds, func(a, b cache.Hold) int { return a.Place - b.Place })
	together := map[string]*request{}
	for _, c := range holds {
		r := together[c.Set]
		if r == nil || c.Set == "" {
			r = &request{digested: c.Asked, family: cmp.Or(c.Family, k.id()), workers: k.workers(c.Binding), Request: Request{
				Holder: c.Holder, Purpose: c.Purpose, CommandID: c.CommandID, UID: c.UID, Binding: c.Binding, Manner: Manner{Lineage: c.Lineage},
			}}
			together[c.Set] = r
		}
		if err := k.restoreHold(former, r, c); err != nil {
			return err
		}
	}
	return nil
}

// trustedUntil returns the hard deadline of the holds of the former process. That process can have had
// other settings: the authority counts the ttl of its session, and only its margin was checked against
// the lock delay.
func (k *Keeper) trustedUntil(former cache.Session) boottime.Instant {
	if former.BootID != k.cfg.BootID { // instants of another boot mean nothing
		return k.cfg.Clock.Boot()
	}
	return former.ConfirmedAt.Add(former.TTL - max(former.Margin, k.cfg.Budget.Margin))
}

func (k *Keeper) restoreHold(former cache.Session, r *request, c cache.Hold) error {
	key, err := ownership.ParseKey(c.Key)
	if err != nil {
		return err
	}
	now, deadline := k.cfg.Clock.Boot(), k.trustedUntil(former)
	t := ownership.Term{
		Key: key, Scope: c.Scope, Holder: c.Holder, UID: c.UID, Purpose: c.Purpose, Lease: c.Lease, Epoch: c.Epoch, Confirm: c.Confirm, Settling: c.Settling,
		Grant:    ownership.Grant{Fence: cmp.Or(ownership.Fence(c.Fence), ownership.FenceToken), Slots: ownership.Slots(c.Slots)},
		Deadline: deadline, KillAt: deadline.Add(-k.cfg.Budget.KillGrace),
		Detail: "the sidecar was restarted",
	}
	h := newHold(ownership.Restore(t, k.timing, now), r, Ask{Scope: c.Scope})
	h.shares, h.ending = c.Shares, Ending{Succeeded: c.Succeeded, HandOnTo: c.HandOnTo}
	r.holds, r.asked = append(r.holds, h), append(r.asked, h)
	k.holds[key] = h
	if c.CommandID != "" {
		k.commands[c.CommandID] = r
	}
	k.dirty = true
	k.cfg.Log.Info("hold restored", zap.Stringer("scope", c.Scope), zap.String("node", k.cfg.Node), zap.Stringer("epoch", c.Epoch), zap.String("state", string(h.m.Term.State)))
	if c.Binding.Work != "" && c.End == "" && former.BootID != k.cfg.BootID { // the caller died with the machine
		k.leaveUnknown(t, c.Binding.Work)
	}
	dead := c.Binding.PID != 0 && !c.Binding.Stream && !k.cfg.Alive(c.Binding.PID, c.Binding.StartTime)
	h.silent = dead || former.BootID != k.cfg.BootID || c.End == string(ownership.ReleasedByCaller)
	switch b := c.Binding; {
	case c.End == string(ownership.ReleasedByCaller):
		k.step(h, ownership.Event{Kind: ownership.EvRelease, Now: now})
	case c.End != "":
		k.step(h, ownership.Event{Kind: ownership.EvCallerGone, Now: now, Reason: ownership.Reason(c.End), Detail: c.EndDetail})
	case dead:
		r.endBy = max(now, 1) // at the first turn of the loop
	case b.Stream:
		r.endBy = now.Add(k.cfg.Budget.UncertainAfter)
	case b.Detach > 0:
		r.endBy = now.Add(b.Detach)
	}
	return nil
}

// record is the hold as the cache keeps it.
func (k *Keeper) record(h *hold) cache.Hold {
	t, r := h.m.Term, h.of
	c := cache.Hold{
		Key: t.Key.Secret(), Scope: t.Scope, Holder: t.Holder, Purpose: r.Purpose, Lease: t.Lease, Epoch: t.Epoch, Confirm: t.Confirm, Settling: t.Settling,
		UID: r.UID, Binding: r.Binding, CommandID: r.CommandID, Asked: r.digested, Fence: string(t.Grant.Fence), Slots: string(t.Grant.Slots),
		Shares: h.shares, Lineage: r.Lineage, Family: r.family,
	}
	if len(r.holds) > 1 {
		c.Set, c.Place = r.holds[0].key.Secret(), slices.Index(r.holds, h)
	}
	if t.State == ownership.Releasing || t.State == ownership.Lost {
		c.End, c.EndDetail, c.Succeeded, c.HandOnTo = string(t.Reason), t.Detail, h.ending.Succeeded, h.ending.HandOnTo
	}
	return c
}
