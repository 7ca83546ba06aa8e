package cache

import (
	"encoding/json"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// createMissingCovers makes covers for the holds of a file from a version that wrote none.
func createMissingCovers(tx *bbolt.Tx) error {
	holds := tx.Bucket([]byte(bucketHolds))
	if holds == nil || tx.Bucket([]byte(bucketCovers)) != nil {
		return nil
	}
	covers, err := tx.CreateBucket([]byte(bucketCovers))
	if err != nil {
		return err
	}
	return holds.ForEach(func(id, v []byte) error {
		var h node.HoldRecord
		if err := json.Unmarshal(v, &h); err != nil {
			return fmt.Errorf("read hold: %w", err)
		}
		text, err := json.Marshal(node.Cover{Lease: h.Lease, Scope: h.Scope, Epoch: h.Epoch, Journal: node.JournalBefore})
		if err != nil {
			return fmt.Errorf("store cover: %w", err)
		}
		return covers.Put(id, text)
	})
}

func (c *Cache) Covers() ([]node.Cover, error) {
	return readBucket[node.Cover](c, bucketCovers, "cover")
}
