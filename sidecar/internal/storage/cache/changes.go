package cache

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Load returns what the previous process has stored for the node.
func (c *Cache) Load() (node.Stored, error) {
	var s node.Stored
	var errs [7]error
	errs[0] = c.get(bucketState, keyNonce, &s.Nonce)
	s.Session, errs[1] = c.LoadSession()
	s.Holds, errs[2] = readBucket[node.HoldRecord](c, bucketHolds, "hold")
	s.Waiting, errs[3] = readBucket[node.WaitingRecord](c, bucketWaiting, "request")
	s.Covers, s.HasStartMarker, errs[4] = c.loadCovers()
	s.Results, errs[5] = readBucket[node.LeaseResult](c, bucketResults, "result")
	s.Uses, errs[6] = readBucket[node.UseRecord](c, bucketUses, "use")
	return s, errors.Join(errs[:]...)
}

// LoadSession returns the stored session, or the zero value.
func (c *Cache) LoadSession() (s node.SessionRecord, err error) {
	err = c.get(bucketState, keySession, &s)
	return s, err
}

// Apply makes changes durable, all of them or none. They are durable also if it returns ErrNoCopy.
func (c *Cache) Apply(changes ...node.Change) error { return c.writeChanges(changes, true, true) }

// Write does a write of the node in the same way. Changes of holds go to the log. The end of the
// session, and a synced change of it, go to the file and flush the log. If the file has no room, the
// log takes those too.
func (c *Cache) Write(w node.Write) error { return c.writeChanges(w.Changes, w.Sync, false) }

func (c *Cache) writeChanges(changes []node.Change, sync, toFile bool) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := batch{receipts: c.receipts.Load()}
	for _, change := range changes {
		if err := b.addChange(change); err != nil {
			return err
		}
	}
	belongsInLog := !b.touchesSession || !sync && len(b.emptied) == 0
	if !toFile && belongsInLog && c.tryAppendToLog(b.edits, sync) {
		c.noteLogged(b.edits)
		c.receipts.Store(b.receipts)
		return nil
	}
	if err := c.commitWithLog(b.applyEdits); err != nil {
		mayGoToLog := !toFile && b.touchesSession && atomicfile.NoSpace(err)
		if mayGoToLog && c.tryAppendSessionToLog(b) {
			return nil
		}
		return err
	}
	c.receipts.Store(b.receipts)
	if c.log == nil && b.touchesSession { // the disk may have room again, and the file needs no former log now
		c.startLog()
	}
	return c.copyReceipts()
}

// tryAppendSessionToLog reports whether the log has taken a batch for which the file has no room. A process
// cannot register before its nonce is stored.
func (c *Cache) tryAppendSessionToLog(b batch) bool {
	edits, err := c.spellOutDeletions(b)
	if err != nil || !c.tryAppendToLog(edits, true) {
		return false
	}
	c.noteLogged(edits)
	c.receipts.Store(b.receipts)
	return true
}

// spellOutDeletions returns the edits of a batch, with one for each hold and request that it deletes with its session.
func (c *Cache) spellOutDeletions(b batch) ([]edit, error) {
	if len(b.emptied) == 0 {
		return b.edits, nil
	}
	buckets := []string{bucketHolds, bucketWaiting}
	last := slices.Max(b.emptied)
	edits := slices.DeleteFunc(slices.Clone(b.edits[:last]), func(e edit) bool { return slices.Contains(buckets, e.bucket) })
	err := c.readWithLogLocked(func(tx *bbolt.Tx) (err error) {
		for _, bucket := range buckets {
			err = errors.Join(err, tx.Bucket([]byte(bucket)).ForEach(func(key, _ []byte) error {
				edits = append(edits, edit{bucketKey: bucketKey{bucket, string(key)}})
				return nil
			}))
		}
		return err
	})
	return append(edits, b.edits[last:]...), err
}

// batch is changes as edits.
type batch struct {
	edits          []edit
	receipts       *receipts
	touchesSession bool
	emptied        []int // before which edits the holds and requests are deleted
}

func (b *batch) addChange(change node.Change) error {
	switch c := change.(type) {
	case node.Nonce:
		b.touchesSession = true
		return b.put(bucketState, keyNonce, change)
	case node.SessionRecord:
		b.touchesSession = true
		return b.put(bucketState, keySession, change)
	case node.HoldRecord:
		return b.put(bucketHolds, c.ID(), change)
	case node.EndedHold:
		return b.put(bucketEnded, endedSlot(c), change)
	case node.WaitingRecord:
		return b.put(bucketWaiting, c.Request, change)
	case node.Cover:
		return b.put(bucketCovers, c.Lease, change)
	case node.StartMarker:
		return b.put(bucketCovers, keyStartMarker, startMarker{Lease: keyStartMarker})
	case node.LeaseResult:
		return b.put(bucketResults, c.Lease, change)
	case node.UseRecord:
		return b.put(bucketUses, c.Lease, change)
	case node.Receipt:
		return b.addReceipt(c)
	case node.DeleteHold:
		b.delete(bucketHolds, string(c))
	case node.DeleteWaiting:
		b.delete(bucketWaiting, string(c))
	case node.DeleteCover:
		b.delete(bucketCovers, string(c))
	case node.DeleteResult:
		b.delete(bucketResults, string(c))
	case node.DeleteUse:
		b.delete(bucketUses, string(c))
	case node.DeleteSession:
		b.touchesSession, b.emptied = true, append(b.emptied, len(b.edits))
		b.delete(bucketState, keySession)
		b.delete(bucketState, keyNonce)
	default:
		return fmt.Errorf("cache: no bucket for a %T", change)
	}
	return nil
}

func (b *batch) put(bucket, key string, v any) error {
	text, err := json.Marshal(v)
	if err == nil && key == "" {
		err = fmt.Errorf("cache: a %T has no key", v)
	}
	b.edits = append(b.edits, edit{bucketKey{bucket, key}, text})
	return err
}

func (b *batch) delete(bucket, key string) {
	b.edits = append(b.edits, edit{bucketKey: bucketKey{bucket, key}})
}

func (b *batch) applyEdits(tx *bbolt.Tx) (err error) {
	for i, e := range b.edits {
		if slices.Contains(b.emptied, i) {
			err = errors.Join(err, clearBucket(tx, bucketHolds), clearBucket(tx, bucketWaiting))
		}
		err = errors.Join(err, e.apply(tx))
	}
	return err
}

func clearBucket(tx *bbolt.Tx, bucket string) error {
	if err := tx.DeleteBucket([]byte(bucket)); err != nil {
		return err
	}
	_, err := tx.CreateBucket([]byte(bucket))
	return err
}
