package cache

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Attempt is an execution of a request with an idempotency key whose outcome the authority does not
// have yet. It outlives the session.
type Attempt struct {
	ID      string             `json:"id"`
	Name    idempotency.Name   `json:"name"`
	Digest  idempotency.Digest `json:"digest"`
	BootID  string             `json:"boot_id"`            // of its process
	Lock    lease.LockFile     `json:"lock"`               // of its process; a copy of this file has another one
	Binding node.Binding       `json:"binding"`            // to a process, unless HoldKey says to which hold
	HoldKey string             `json:"hold_key,omitempty"` // secret
	// Told: the caller was told to execute. Until then nothing has happened, whatever
	// the authority has recorded.
	Told    bool                `json:"told,omitempty"`
	Outcome idempotency.Outcome `json:"outcome"` // zero: it runs
	Rerun   bool                `json:"rerun,omitempty"`
}

func (c *Cache) PutAttempt(a Attempt) error { return c.put(bucketAttempts, a.ID, a) }

func (c *Cache) DeleteAttempt(id string) error {
	return c.remove(bucketAttempts, id)
}

func (c *Cache) Attempts() ([]Attempt, error) {
	return readBucket[Attempt](c, bucketAttempts, "attempt")
}

// Reported is an attempt whose outcome the authority has. It is kept because the authority can lose
// it in a restore or failover.
type Reported struct {
	Attempt
	At        time.Time `json:"at"`
	KeepUntil time.Time `json:"keep_until"` // the authority forgets it then; zero: never
}

// Report replaces an attempt by its reported outcome, and forgets older ones.
func (c *Cache) Report(r Reported, forget []string) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("store %s: %w", r.ID, err)
	}
	return c.db.Update(func(tx *bbolt.Tx) error {
		reported := tx.Bucket([]byte(bucketReported))
		for _, id := range forget {
			if err := reported.Delete([]byte(id)); err != nil {
				return err
			}
		}
		if err := tx.Bucket([]byte(bucketAttempts)).Delete([]byte(r.ID)); err != nil {
			return err
		}
		return reported.Put([]byte(r.ID), text)
	})
}

// Reported returns the reported outcomes, the oldest first.
func (c *Cache) Reported() ([]Reported, error) {
	out, err := readBucket[Reported](c, bucketReported, "reported outcome")
	slices.SortStableFunc(out, func(a, b Reported) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.ID, b.ID)) })
	return out, err
}
