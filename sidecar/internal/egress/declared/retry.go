package declared

import (
	"crypto/sha256"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/shared/effect"
)

// effectID returns the id of the effect that a command id begins, or "". It is the same for each
// retry, so the journal remembers the result. The lease makes it unique among all nodes.
func (a Declaration) effectID() string {
	command, err := ulid.ParseStrict(a.CommandID)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(append(command[:], a.Lease...))
	_ = command.SetEntropy(sum[:10]) // it has the right length
	return command.String()
}

// lockEffectID waits until no other call begins the effect with this id.
func (d *Effects) lockEffectID(id string) (unlock func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for other := d.begins[id]; other != nil; other = d.begins[id] {
		d.mu.Unlock()
		<-other
		d.mu.Lock()
	}
	done := make(chan struct{})
	d.begins[id] = done
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.begins, id)
		close(done)
	}
}

// findFirstResult returns the effect that an earlier call with the same command id has begun.
func (d *Effects) findFirstResult(id string) (effect.Effect, bool) {
	d.mu.Lock()
	for running, r := range d.running {
		if r.alias == id {
			id = running
			break
		}
	}
	d.mu.Unlock()
	return d.cfg.Journal.Get(id)
}

// checkIsRetryOf rejects a command id that was used for another effect.
func (a Declaration) checkIsRetryOf(first effect.Effect) error {
	if first.Digest != a.toEffect().Digest || first.Key != a.Key {
		return &InputError{"command_id", a.CommandID, "names effect " + first.ID + " already; use a new ULID"}
	}
	return nil
}
