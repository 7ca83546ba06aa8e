package s3pointer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard"
)

// maxText bounds the text of a pointer, in bytes.
const maxText = 1 << 20

// maxAttempts bounds how often Point begins anew because others wrote meanwhile.
const maxAttempts = 20

// ErrContended says that others wrote all the time. Nothing was changed.
var ErrContended = errors.New("s3pointer: too many writers at once")

// ErrUnconditional says that the store writes although If-Match names another version, or
// although If-None-Match says that there must be none. An outdated write could then replace a newer
// one. The pointer was not moved.
var ErrUnconditional = errors.New("s3pointer: the store cannot refuse an outdated write: use a store with conditional writes")

// Pointer is one object of a bucket.
type Pointer struct {
	URL string
	// Do signs a request and sends it to the store itself, past any cache.
	Do func(*http.Request) (*http.Response, error)
}

// version is the text of a pointer. It differs from those of all versions before
// by Writes.
type version struct {
	Target string          `json:"target"`
	Writes uint64          `json:"writes"`
	Marks  map[string]mark `json:"marks"` // by guard.Key
	// Tested is the host of the store that was found to obey If-Match and If-None-Match.
	Tested string `json:"tested,omitempty"`
}

// mark has the token as text: other readers of JSON would round the number.
type mark struct {
	Token string `json:"token"`
	Lease string `json:"lease"`
}

// Target returns where the pointer leads, or "" when it was never moved.
func (p Pointer) Target(ctx context.Context) (string, error) {
	v, _, err := p.readVersion(ctx)
	return v.Target, err
}

// Point moves the pointer under the slots of one lease. Before the first write to a store it tests
// that the store obeys If-Match and If-None-Match. It fails with *guard.StaleError, *guard.ConflictError,
// guard.ErrNoToken without a key, ErrUnconditional, or ErrContended; after any other error it may
// have been moved: ask Target.
func (p Pointer) Point(ctx context.Context, keys []guard.Key, m guard.Mark, target string) error {
	if len(keys) == 0 {
		return guard.ErrNoToken
	}
	at, err := url.Parse(p.URL)
	if err != nil {
		return fmt.Errorf("move %s: %w", p.URL, err)
	}
	for range maxAttempts {
		now, etag, err := p.readVersion(ctx)
		if err != nil {
			return err
		}
		next, err := now.withRaisedMarks(keys, m)
		if err != nil {
			return err
		}
		if etag == "" { // the tests need an object: begin with a pointer that leads nowhere
			if _, err := p.writeIfMatch(ctx, version{Writes: 1, Marks: now.Marks}, ""); err != nil {
				return err
			}
			continue
		}
		if now.Tested != at.Host {
			if err := p.checkConditionalWrites(ctx, now); err != nil {
				return err
			}
		}
		next.Target = target
		next.Writes = now.Writes + 1
		next.Tested = at.Host
		if written, err := p.writeIfMatch(ctx, next, etag); written || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: %s", ErrContended, p.URL)
}

// withRaisedMarks checks the offered mark under every key, and returns the version with it.
func (v version) withRaisedMarks(keys []guard.Key, offered guard.Mark) (version, error) {
	v.Marks = maps.Clone(v.Marks)
	for _, k := range keys {
		var seen guard.Mark
		if old, ok := v.Marks[k.String()]; ok {
			e, err := epoch.Parse(old.Token)
			if err != nil {
				return v, fmt.Errorf("mark of %s: %w", k, err)
			}
			seen = guard.Mark{Epoch: e, Lease: old.Lease}
		}
		if _, err := guard.Judge(k, seen, offered); err != nil {
			return v, err
		}
		v.Marks[k.String()] = mark{offered.Epoch.String(), offered.Lease}
	}
	return v, nil
}

// noVersion is an ETag that no version has.
const noVersion = `"00000000000000000000000000000000"`

// checkConditionalWrites sends two writes that the store must refuse: one for a version that there
// is not, and one for a new object. If the store does not refuse them, it has the same version as before.
func (p Pointer) checkConditionalWrites(ctx context.Context, now version) error {
	for _, c := range []struct{ header, etag string }{{"If-Match", noVersion}, {"If-None-Match", ""}} {
		written, err := p.writeIfMatch(ctx, now, c.etag)
		if err != nil {
			return err
		}
		if written {
			return fmt.Errorf("%w: %s: it ignores %s", ErrUnconditional, p.URL, c.header)
		}
	}
	return nil
}

// readVersion returns the present version and its ETag, which is "" when there is none.
func (p Pointer) readVersion(ctx context.Context) (v version, etag string, err error) {
	v.Marks = map[string]mark{}
	resp, err := p.sendRequest(ctx, http.MethodGet, nil, nil)
	if err != nil {
		return v, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxText))
	switch {
	case err != nil:
		return v, "", fmt.Errorf("read %s: %w", p.URL, err)
	case resp.StatusCode == http.StatusNotFound:
		return v, "", nil
	case resp.StatusCode != http.StatusOK:
		return v, "", fmt.Errorf("read %s: status %d: %.300s", p.URL, resp.StatusCode, text)
	}
	if err := json.Unmarshal(text, &v); err != nil || v.Writes == 0 || resp.Header.Get("ETag") == "" {
		return v, "", fmt.Errorf("read %s: is no pointer: %.100q", p.URL, text)
	}
	return v, resp.Header.Get("ETag"), nil
}

// writeIfMatch reports whether the version took the place of the one with that ETag.
func (p Pointer) writeIfMatch(ctx context.Context, v version, etag string) (bool, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return false, fmt.Errorf("write %s: %w", p.URL, err)
	}
	only := http.Header{"If-Match": {etag}}
	if etag == "" {
		only = http.Header{"If-None-Match": {"*"}}
	}
	resp, err := p.sendRequest(ctx, http.MethodPut, only, text)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	switch status := resp.StatusCode; {
	case status == http.StatusOK:
		return true, nil
	case status == http.StatusPreconditionFailed, status == http.StatusConflict: // it changed, or is changing
		return false, nil
	case status == http.StatusNotFound && etag != "": // it was deleted
		return false, nil
	}
	why, _ := io.ReadAll(io.LimitReader(resp.Body, 300)) // the status says enough without it
	return false, fmt.Errorf("write %s: status %d: %s", p.URL, resp.StatusCode, why)
}

func (p Pointer) sendRequest(ctx context.Context, method string, header http.Header, text []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, p.URL, bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, p.URL, err)
	}
	maps.Copy(r.Header, header)
	resp, err := p.Do(r)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, p.URL, err)
	}
	return resp, nil
}
