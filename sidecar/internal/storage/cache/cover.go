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

// startMarker is node.StartMarker, stored as the cover of a lease that has ended long ago.
//
// Peer 0.9: it deletes such a cover with its first write, before it serves a job. It would keep any other record.
type startMarker struct {
	Lease string `json:"lease"`
}

const keyStartMarker = "start-marker"

// Covers returns the stored covers.
func (c *Cache) Covers() ([]node.Cover, error) {
	covers, _, err := c.loadCovers()
	return covers, err
}

func (c *Cache) loadCovers() (covers []node.Cover, hasStartMarker bool, err error) {
	all, err := readBucket[node.Cover](c, bucketCovers, "cover")
	for _, cover := range all {
		if cover.Lease == keyStartMarker {
			hasStartMarker = true
		} else {
			covers = append(covers, cover)
		}
	}
	return covers, hasStartMarker, err
}
