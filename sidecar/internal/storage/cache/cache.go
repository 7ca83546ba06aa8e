package cache

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
)

// The buckets, and the keys of single values.
const (
	bucketState    = "state"
	bucketHolds    = "holds"
	bucketReceipts = "receipts"
	bucketCovers   = "covers"
	bucketWaiting  = "waiting"
	bucketAttempts = "attempts"
	bucketReported = "reported"
	bucketEnded    = "ended"
	bucketResults  = "results"
	bucketUses     = "uses"
	keySession     = "session"
	keyNonce       = "nonce"
)

// Config says where the files are.
type Config struct {
	Dir string    // of the data; exists, mode 0700
	Now time.Time // names a file that is set aside
	// OnLog is told why the cache goes on without its log, and with nil that it has one. It may be nil.
	OnLog func(error)

	commit committer // nil: that of bbolt. Tests fill the disk with it
}

// committer is the method Update of bbolt.
type committer func(*bbolt.DB, func(*bbolt.Tx) error) error

// Cache is the open file.
type Cache struct {
	db     *bbolt.DB
	dir    string
	onLog  func(error)
	commit committer

	receipts atomic.Pointer[receipts] // as in the file and its log

	mu          sync.Mutex
	log         *wal.Log             // nil: every write goes to the file
	onlyInLog   map[bucketKey][]byte // what is only in the log
	unmovedFrom wal.Position         // where the log begins that Open could not move into the file; zero: none
	closed      bool
	record      []byte    // space for the next one
	copied      *receipts // as in the second file
}

// Damage says what Open had to set aside; empty when nothing.
type Damage struct {
	SetAside string // path of the damaged file
	Cause    error
}

// lockTimeout is how long Open waits for a process that has locked the file, such as a backup.
const lockTimeout = 3 * time.Second

// IsDamaged reports whether err, of opening a file of the sidecar, is about what is in the
// file. A lock, a missing permission and a full or broken disk are not.
func IsDamaged(err error) bool {
	return !errors.Is(err, bbolterrors.ErrTimeout) && !errors.As(err, new(syscall.Errno))
}

// Open opens or creates the cache. A damaged file is set aside and a fresh one begun, with
// the receipts of the second file. On a full disk it goes on with the log of the previous process.
func Open(cfg Config) (*Cache, Damage, error) {
	path := filepath.Join(cfg.Dir, "cache.db")
	c := &Cache{dir: cfg.Dir, onLog: cfg.OnLog, commit: cfg.commit}
	if c.commit == nil {
		c.commit = (*bbolt.DB).Update
	}
	var damage Damage
	db, err := c.openChecked(path)
	if err != nil && !IsDamaged(err) {
		return nil, damage, fmt.Errorf("open cache: %w", err)
	}
	if err != nil {
		damage = Damage{SetAside: filepath.Join(cfg.Dir, fmt.Sprint(damagedPrefix, cfg.Now.UnixNano())), Cause: err}
		if err := os.Rename(path, damage.SetAside); err != nil {
			return nil, damage, fmt.Errorf("set aside damaged cache: %w", errors.Join(err, damage.Cause))
		}
		if db, err = c.openChecked(path); err != nil {
			return nil, damage, fmt.Errorf("open cache: %w", err)
		}
	}
	c.db = db
	if err := c.mergeReceipts(); err != nil {
		db.Close()
		return nil, damage, fmt.Errorf("open cache: %w", err)
	}
	if c.unmovedFrom == (wal.Position{}) {
		c.startLog()
	} else {
		c.resumeLog()
	}
	return c, damage, nil
}

// openChecked opens the file and reads every key: bbolt panics on some kinds
// of damage, at the first touch or later, and faults on a file that is shorter
// than its header says (FC-56). Everything runs on this goroutine, so
// that both are caught.
func (c *Cache) openChecked(path string) (db *bbolt.DB, err error) {
	c.onlyInLog = map[bucketKey][]byte{}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			if db != nil {
				db.Close()
			}
			db, err = nil, fmt.Errorf("damaged: %v", p)
		}
	}()
	db, err = bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockTimeout, FreelistType: bbolt.FreelistMapType})
	if err != nil {
		return nil, err
	}
	for _, step := range []func(*bbolt.DB) error{verifyAllPages, c.ensureBuckets, c.replayLog} {
		if err := step(db); err != nil {
			db.Close()
			return nil, err
		}
	}
	return db, nil
}

func verifyAllPages(db *bbolt.DB) error {
	return db.View(func(tx *bbolt.Tx) error {
		if err := CheckIntact(tx); err != nil {
			return fmt.Errorf("damaged: %w", err)
		}
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(k, v []byte) error {
				if string(k) != keyLog && !json.Valid(v) {
					return fmt.Errorf("damaged: the value of %q is no JSON", k)
				}
				return nil
			})
		})
	})
}

// ensureBuckets writes only if a bucket is missing, because the disk may be full.
func (c *Cache) ensureBuckets(db *bbolt.DB) error {
	names := []string{bucketState, bucketHolds, bucketReceipts, bucketCovers, bucketWaiting, bucketAttempts, bucketReported, bucketEnded, bucketResults, bucketUses}
	var lacksOne bool
	err := db.View(func(tx *bbolt.Tx) error {
		lacksOne = slices.ContainsFunc(names, func(name string) bool { return tx.Bucket([]byte(name)) == nil })
		return nil
	})
	if err != nil || !lacksOne {
		return err
	}
	return c.commit(db, func(tx *bbolt.Tx) error {
		if err := createMissingCovers(tx); err != nil {
			return err
		}
		for _, name := range names {
			if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
				return err
			}
		}
		return nil
	})
}

// Close moves the log into the file, which then stands alone.
func (c *Cache) Close() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.closed = true
		c.closeLog()
		if err = c.commitWithLog(nil); err == nil {
			_ = c.copyReceipts() // the next start copies them
		}
	}
	return errors.Join(err, c.db.Close())
}

// readBucket decodes every value of a bucket. what names a value in errors.
func readBucket[T any](c *Cache, bucket, what string) ([]T, error) {
	var out []T
	err := c.readWithLog(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucket)).ForEach(func(_, v []byte) error {
			var one T
			if err := json.Unmarshal(v, &one); err != nil {
				return fmt.Errorf("read %s: %w", what, err)
			}
			out = append(out, one)
			return nil
		})
	})
	return out, err
}

func (c *Cache) remove(bucket, key string) error {
	return c.db.Update(func(tx *bbolt.Tx) error { return deleteKey(tx, bucket, key) })
}

// get leaves into as it is if there is no such key.
func (c *Cache) get(bucket, key string, into any) error {
	err := c.readWithLog(func(tx *bbolt.Tx) error {
		text := tx.Bucket([]byte(bucket)).Get([]byte(key))
		if text == nil {
			return nil
		}
		return json.Unmarshal(text, into)
	})
	if err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	return nil
}

func (c *Cache) put(bucket, key string, v any) error {
	if err := c.db.Update(func(tx *bbolt.Tx) error { return putJSON(tx, bucket, key, v) }); err != nil {
		return fmt.Errorf("store in bucket %s: %w", bucket, err)
	}
	return nil
}

func putJSON(tx *bbolt.Tx, bucket, key string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return tx.Bucket([]byte(bucket)).Put([]byte(key), text)
}

func deleteKey(tx *bbolt.Tx, bucket, key string) error {
	return tx.Bucket([]byte(bucket)).Delete([]byte(key))
}
