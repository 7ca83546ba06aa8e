package journal

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/effect"
)

// The buckets of the file. All but the first two can be made from the effects. See also bucketWritten.
const (
	bucketMeta    = "meta"
	bucketEffects = "effects" // id: the effect as JSON
	bucketSettled = "settled" // time of the outcome and id: the hash of its key, or presentValue
	bucketRefused = "refused" // the same of refused attempts, so that many of them push no outcome out
	bucketKeys    = "keys"    // hash of a caller's key: id of its latest effect with an outcome
	bucketTold    = "told"    // id, of effects that were reported to the authority without an outcome
)

func indexBuckets() []string {
	return []string{bucketSettled, bucketRefused, bucketKeys, bucketTold}
}

const fillPercent = 0.9 // most keys are appended in order

// presentValue is the value in buckets where only the key matters.
var presentValue = [...]byte{1}

// store is the file.
type store struct {
	db    *bbolt.DB
	tally tally // as the last commit left it; one goroutine commits at a time
	stuck bool  // bbolt hit damage in a commit, and may not have released its lock
}

func (s *store) close() error {
	if s.db == nil || s.stuck {
		return nil
	}
	return s.db.Close()
}

// tally stores the sizes of buckets, so that they need not be walked. It names the commit that
// wrote it: after a commit by a version without indexes, they are rebuilt.
type tally struct {
	Commit, Settled, Refused uint64
	// HasAllWritten says that bucketWritten is complete. The file has the number of the commit for it.
	//
	// Peer 0.9: it moves effects to the store without that bucket, and leaves the number behind.
	HasAllWritten bool
}

const (
	keyTally        = "tally"
	keyWrittenUntil = "written-until"
)

// catchDamagePanic runs f, and turns the panic or fault of bbolt on a damaged page into an error.
// The process survives (FC-56).
func catchDamagePanic(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errDamaged, p)
		}
	}()
	return f()
}

// update commits what f does.
func (s *store) update(f func(*bbolt.Tx, *tally) error) error {
	t := s.tally
	err := catchDamagePanic(func() error {
		return s.db.Update(func(tx *bbolt.Tx) error {
			if err := f(tx, &t); err != nil {
				return err
			}
			t.Commit = uint64(tx.ID())
			return putTally(tx, t)
		})
	})
	if err == nil {
		s.tally = t
	}
	s.stuck = s.stuck || errors.Is(err, errDamaged)
	return err
}

func putTally(tx *bbolt.Tx, t tally) error {
	meta := tx.Bucket([]byte(bucketMeta))
	commit := binary.BigEndian.AppendUint64(nil, t.Commit)
	text := binary.BigEndian.AppendUint64(bytes.Clone(commit), t.Settled)
	text = binary.BigEndian.AppendUint64(text, t.Refused)
	if err := meta.Put([]byte(keyTally), text); err != nil {
		return err
	}
	if !t.HasAllWritten {
		return meta.Delete([]byte(keyWrittenUntil))
	}
	return meta.Put([]byte(keyWrittenUntil), commit)
}

// putEffect stores an effect, whose JSON is text, and its index entries.
func putEffect(tx *bbolt.Tx, t *tally, e effect.Effect, text []byte) error {
	b := tx.Bucket([]byte(bucketEffects))
	b.FillPercent = fillPercent
	mayBeRetracted := e.State == effect.Reconciled || e.State == effect.Unknown // Data 0.5: its log has the latter
	if e.Stream && mayBeRetracted {
		if err := unindexRetracted(tx, t, e.ID); err != nil {
			return err
		}
	}
	if err := b.Put([]byte(e.ID), text); err != nil {
		return err
	}
	return indexSettledEffect(tx, t, e)
}

// indexSettledEffect adds the index entries of an effect that has an outcome. It gets an outcome
// only once, unless that is retracted.
func indexSettledEffect(tx *bbolt.Tx, t *tally, e effect.Effect) error {
	if !isSettled(e.State) {
		return nil
	}
	order := bucketSettled
	n := &t.Settled
	name := presentValue[:]
	if e.Refused {
		order, n = bucketRefused, &t.Refused
	} else if e.Key != "" {
		name = toCallKey(e).hash()
		if err := tx.Bucket([]byte(bucketKeys)).Put(name, []byte(e.ID)); err != nil {
			return err
		}
	}
	*n++
	b := tx.Bucket([]byte(order))
	b.FillPercent = fillPercent
	return b.Put(append(timeKey(e.SettledAt), e.ID...), name)
}

// timeKey encodes a time so that it sorts as bytes.
func timeKey(t time.Time) []byte {
	if t.Unix() < 0 { // of an edited file; before 1678 there are no nanoseconds
		return make([]byte, timeKeyBytes)
	}
	return binary.BigEndian.AppendUint64(nil, uint64(t.UnixNano()))
}

const timeKeyBytes = 8

func (k callKey) hash() []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s", k.scope, k.provider, k.key))
	return sum[:16]
}

// pruneBucket deletes up to most of the oldest entries of a bucket, with their effects, while it
// has more than keep entries or they are older than before.
func pruneBucket(tx *bbolt.Tx, order string, n *uint64, keep int, before time.Time, most int) (dropped []string, err error) {
	b := tx.Bucket([]byte(order))
	limit := timeKey(before)
	var entries, names [][]byte
	c := b.Cursor()
	for k, v := c.First(); k != nil && len(entries) < most; k, v = c.Next() {
		if int(*n)-len(entries) <= keep && bytes.Compare(k[:timeKeyBytes], limit) >= 0 {
			break
		}
		entries, names = append(entries, bytes.Clone(k)), append(names, bytes.Clone(v))
	}
	keys := tx.Bucket([]byte(bucketKeys))
	for i, k := range entries {
		id := k[timeKeyBytes:]
		if bytes.Equal(keys.Get(names[i]), id) {
			err = keys.Delete(names[i])
		}
		for _, del := range []func() error{
			func() error { return b.Delete(k) },
			func() error { return tx.Bucket([]byte(bucketEffects)).Delete(id) },
			func() error { return tx.Bucket([]byte(bucketTold)).Delete(id) },
		} {
			if err == nil {
				err = del()
			}
		}
		if err != nil {
			return nil, err
		}
		dropped = append(dropped, string(id))
	}
	*n -= uint64(len(entries))
	return dropped, nil
}

func readEffect(tx *bbolt.Tx, id []byte) (e effect.Effect, ok bool, err error) {
	text := tx.Bucket([]byte(bucketEffects)).Get(id)
	if text == nil {
		return e, false, nil
	}
	if err := json.Unmarshal(text, &e); err != nil {
		return e, false, fmt.Errorf("%w: effect %q: %w", errDamaged, id, err)
	}
	return e, true, nil
}

func (s *store) getEffect(id string) (e effect.Effect, ok bool, err error) {
	err = catchDamagePanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			e, ok, err = readEffect(tx, []byte(id))
			return err
		})
	})
	return e, ok, err
}

// findByKey returns the latest effect of a key that has an outcome.
func (s *store) findByKey(k callKey) (e effect.Effect, ok bool, err error) {
	err = catchDamagePanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			id := tx.Bucket([]byte(bucketKeys)).Get(k.hash())
			if id == nil {
				return nil
			}
			e, ok, err = readEffect(tx, id)
			ok = ok && toCallKey(e) == k
			return err
		})
	})
	return e, ok, err
}

// pageSize is how many effects one transaction scans: a long one blocks the writer when the file
// grows.
const pageSize = 2000

// listPageBefore scans one page backwards from the effect before id, or from the newest if id is
// empty. It returns up to most effects (0: all) whose JSON contains all parts. next is empty at the
// end.
func (s *store) listPageBefore(id string, parts [][]byte, most int) (found []effect.Effect, next string, err error) {
	err = catchDamagePanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			c := tx.Bucket([]byte(bucketEffects)).Cursor()
			k, v := c.Last()
			if id != "" {
				c.Seek([]byte(id))
				k, v = c.Prev()
			}
			for n := 0; k != nil; k, v = c.Prev() {
				n++
				if n > pageSize || most > 0 && len(found) == most {
					break
				}
				next = string(k)
				if next == keyBarrier || !containsAll(v, parts) {
					continue
				}
				var e effect.Effect
				if err := json.Unmarshal(v, &e); err != nil {
					return fmt.Errorf("%w: effect %q: %w", errDamaged, k, err)
				}
				found = append(found, e)
			}
			if k == nil {
				next = ""
			}
			return nil
		})
	})
	return found, next, err
}

// isSettledJSON reads the state from the JSON of an effect, without decoding the rest.
func isSettledJSON(text []byte) bool {
	field := []byte(`"state":"`) // in no string: there its quotes have a backslash
	at := bytes.LastIndex(text, field)
	if at < 0 {
		return false
	}
	state, _, _ := bytes.Cut(text[at+len(field):], []byte{'"'})
	return isSettled(effect.State(state))
}

func containsAll(text []byte, parts [][]byte) bool {
	for _, part := range parts {
		if !bytes.Contains(text, part) {
			return false
		}
	}
	return true
}
