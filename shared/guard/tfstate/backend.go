package tfstate

import (
	"crypto/md5" // Terraform's choice, against damage on the way
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxState bounds a state, in bytes.
const maxState = 64 << 20

// maxInfo bounds what Terraform sends about a lock, in bytes. Each refusal of another run repeats it.
const maxInfo = 64 << 10

// lockWait bounds the wait for another process that has the file.
const lockWait = time.Second

// The buckets; those of the marks are the guard's.
const (
	stateBucket = "terraform-state"
	lockBucket  = "terraform-lock"
)

// Backend serves states from a file. It implements http.Handler.
type Backend struct {
	db     *bbolt.DB
	report func(error)
	checks []guard.Check
}

// Open opens or creates the file, which one process can have. Report, when not
// nil, is called with every guard.ErrConflict; checks verify tokens further.
func Open(path string, report func(error), checks ...guard.Check) (*Backend, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockWait})
	if err != nil {
		return nil, fmt.Errorf("open states %s: %w", path, err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		_, forStates := tx.CreateBucketIfNotExists([]byte(stateBucket))
		_, forLocks := tx.CreateBucketIfNotExists([]byte(lockBucket))
		return errors.Join(forStates, forLocks)
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open states %s: %w", path, err), db.Close())
	}
	return &Backend{db: db, report: report, checks: checks}, nil
}

// Close closes the file when the requests under way have ended.
func (b *Backend) Close() error { return b.db.Close() }

// ServeHTTP implements http.Handler: GET, POST, DELETE, LOCK and UNLOCK.
func (b *Backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s, err := scope.Parse(strings.TrimPrefix(r.URL.Path, "/"))
	switch {
	case err != nil:
		writeError(w, &refusedError{http.StatusNotFound, "the path of a state must be its scope: " + err.Error(), nil})
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		b.serveState(w, s)
	case !slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodDelete, "LOCK", "UNLOCK"}, r.Method):
		writeError(w, &refusedError{http.StatusMethodNotAllowed, r.Method + ": must be GET, POST, DELETE, LOCK or UNLOCK", nil})
	default:
		err := b.handleWriteRequest(w, r, s)
		if errors.Is(err, guard.ErrConflict) && b.report != nil {
			b.report(err)
		}
		if err != nil {
			writeError(w, err)
		}
	}
}

func (b *Backend) serveState(w http.ResponseWriter, s scope.Scope) {
	var state []byte
	err := b.db.View(func(tx *bbolt.Tx) error {
		state = slices.Clone(tx.Bucket([]byte(stateBucket)).Get([]byte(s.String())))
		return nil
	})
	switch {
	case err != nil:
		writeError(w, fmt.Errorf("read state: %w", err))
	case state == nil:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-MD5", contentMD5(state))
		_, _ = w.Write(state) // a caller that is gone reads nothing
	}
}

// handleWriteRequest reads the whole request before it takes the one transaction that can
// write. An outdated token is refused before that, without the upload.
func (b *Backend) handleWriteRequest(w http.ResponseWriter, r *http.Request, s scope.Scope) error {
	tokens, err := guard.ReadScopeTokens(r.Header, s, b.checks...)
	if err != nil {
		return err
	}
	err = b.db.View(func(tx *bbolt.Tx) error { return checkEachKey(tx, tokens, guard.CompareTx) })
	if err != nil {
		return err
	}
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	var refused *refusedError
	err = b.db.Update(func(tx *bbolt.Tx) error {
		if err := checkEachKey(tx, tokens, guard.CheckTx); err != nil {
			return err
		}
		err := stateTx{tx, []byte(s.String()), tokens[0].Mark}.applyRequest(r.Method, r.URL.Query().Get("ID"), body)
		if errors.As(err, &refused) {
			return nil // nothing was changed, but the token was seen: that stays
		}
		return err
	})
	if refused != nil {
		return refused
	}
	return err
}

func checkEachKey(tx *bbolt.Tx, tokens []guard.Token, check func(*bbolt.Tx, guard.Key, guard.Mark) error) error {
	for _, t := range tokens {
		for _, k := range t.Keys {
			if err := check(tx, k, t.Mark); err != nil {
				return err
			}
		}
	}
	return nil
}

// readBody reads a state, or what Terraform sends about a lock.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	limit := int64(maxInfo)
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		limit = maxState
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	want := r.Header.Get("Content-MD5")
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return nil, &refusedError{http.StatusRequestEntityTooLarge, fmt.Sprintf("body: must have at most %d bytes", limit), nil}
	case err != nil:
		return nil, &refusedError{http.StatusBadRequest, "read body: " + err.Error(), nil}
	case want != "" && want != contentMD5(body):
		return nil, &refusedError{http.StatusBadRequest, "body: does not match its Content-MD5", nil}
	}
	return body, nil
}

func contentMD5(body []byte) string {
	digest := md5.Sum(body)
	return base64.StdEncoding.EncodeToString(digest[:])
}

// stateTx is a state and its lock in a transaction of somebody who was admitted.
type stateTx struct {
	tx   *bbolt.Tx
	key  []byte
	mark guard.Mark
}

// applyRequest decides before it changes anything: *refusedError means that it has not.
func (r stateTx) applyRequest(method, id string, body []byte) error {
	l, err := r.loadLock()
	if err != nil {
		return err
	}
	info := &lock{Info: body, Mark: r.mark}
	switch method {
	case "LOCK":
		if err := checkLock(l, info.id()); err != nil {
			return err
		}
		text, err := json.Marshal(info)
		if err != nil {
			return fmt.Errorf("store lock: %w", err)
		}
		return r.tx.Bucket([]byte(lockBucket)).Put(r.key, text)
	case "UNLOCK":
		if err := checkUnlock(l, info.id()); err != nil {
			return err
		}
		return r.tx.Bucket([]byte(lockBucket)).Delete(r.key)
	case http.MethodDelete:
		if err := checkWrite(l, id); err != nil {
			return err
		}
		return r.tx.Bucket([]byte(stateBucket)).Delete(r.key)
	}
	if err := errors.Join(checkWrite(l, id), checkSerialRises(r.tx.Bucket([]byte(stateBucket)).Get(r.key), body)); err != nil {
		return err
	}
	return r.tx.Bucket([]byte(stateBucket)).Put(r.key, body)
}

func (r stateTx) loadLock() (*lock, error) {
	text := r.tx.Bucket([]byte(lockBucket)).Get(r.key)
	if text == nil {
		return nil, nil
	}
	l := &lock{}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("read lock of %s: %w", r.key, err)
	}
	return lockIfSameLease(l, r.mark), nil
}

// writeError responds with what Terraform shows to users: for a lock, who holds it.
func writeError(w http.ResponseWriter, err error) {
	var own *refusedError
	switch {
	case !errors.As(err, &own):
		guard.Refuse(w, err)
	case own.holder != nil:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(own.status)
		_, _ = w.Write(own.holder) // a caller that is gone reads nothing
	default:
		http.Error(w, own.detail, own.status)
	}
}
