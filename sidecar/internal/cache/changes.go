package cache

import (
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// Load returns what the former process has stored for the node.
func (c *Cache) Load() (node.Stored, error) {
	var s node.Stored
	var errs [5]error
	errs[0] = c.get(bucketState, keyNonce, &s.Nonce)
	errs[1] = c.get(bucketState, keySession, &s.Session)
	s.Holds, errs[2] = all[node.HoldRecord](c, bucketHolds, "hold")
	s.Waiting, errs[3] = all[node.WaitingRecord](c, bucketWaiting, "request")
	s.Covers, errs[4] = c.Covers()
	return s, errors.Join(errs[:]...)
}

// Apply makes changes durable, all of them or none. With ErrNoCopy they are. Calls must not overlap.
func (c *Cache) Apply(changes ...node.Change) error {
	before := c.receipts.Load()
	kept := before
	err := c.db.Update(func(tx *bbolt.Tx) (err error) {
		for _, change := range changes {
			if r, ok := change.(node.Receipt); ok {
				kept, err = kept.add(tx, r)
			} else {
				err = apply(tx, change)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || kept == before {
		return err
	}
	c.receipts.Store(kept)
	return c.copyReceipts()
}

func apply(tx *bbolt.Tx, change node.Change) error {
	switch c := change.(type) {
	case node.Nonce:
		return put(tx, bucketState, keyNonce, c)
	case node.SessionRecord:
		return put(tx, bucketState, keySession, c)
	case node.HoldRecord:
		return put(tx, bucketHolds, c.ID(), c)
	case node.WaitingRecord:
		return put(tx, bucketWaiting, c.Request, c)
	case node.Cover:
		return put(tx, bucketCovers, c.Lease, c)
	case node.DeleteHold:
		return remove(tx, bucketHolds, string(c))
	case node.DeleteWaiting:
		return remove(tx, bucketWaiting, string(c))
	case node.DeleteCover:
		return remove(tx, bucketCovers, string(c))
	case node.DeleteSession:
		return errors.Join(remove(tx, bucketState, keySession), remove(tx, bucketState, keyNonce), empty(tx, bucketHolds), empty(tx, bucketWaiting))
	}
	return fmt.Errorf("cache: no bucket for a %T", change)
}

func empty(tx *bbolt.Tx, bucket string) error {
	if err := tx.DeleteBucket([]byte(bucket)); err != nil {
		return err
	}
	_, err := tx.CreateBucket([]byte(bucket))
	return err
}
