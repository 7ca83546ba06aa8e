package memory

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Heartbeat implements store.Store.
func (s *Store) Heartbeat(ctx context.Context, beats []lease.Beat, wait bool) (store.Beats, error) {
	var out store.Beats
	err := s.runWrite(ctx, "Heartbeat", func(c *call) error {
		if wait {
			if err := c.lockRows(lockSession, mapSlice(beats, func(b lease.Beat) string { return b.Session })...); err != nil {
				return err
			}
		}
		if err := c.checkMayServe(); err != nil {
			return err
		}
		f := lease.Facts{Now: c.now(), Generation: c.authority.generation}
		out = store.Beats{Now: f.Now, Identity: c.identity, Pulses: mapSlice(beats, func(b lease.Beat) store.Pulse { return c.applyHeartbeat(f, b) })}
		return nil
	})
	return zeroOnError(out, err)
}

func (c *call) applyHeartbeat(f lease.Facts, b lease.Beat) store.Pulse {
	stored := c.sessions.rows[b.Session]
	if stored == nil {
		return store.Pulse{Answer: lease.Answer{Code: lease.Rejected, Reason: lease.SessionUnknown, Detail: "session " + b.Session}}
	}
	renewed, a := lease.Heartbeat(f, *stored, b)
	if a.Code == lease.Renewed {
		if !c.isLockFree(lockName{lockSession, b.Session}) || f.Now.Before(b.NotBefore) {
			return store.Pulse{Skipped: true}
		}
		c.sessions.put(renewed)
	}
	return store.Pulse{Answer: a}
}
