package coordinator

import (
	"context"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// keyPrefix begins the ids of commands that an operator names by an idempotency key.
const keyPrefix = "key:"

// KeyCommandID is the id of the command that an operator names by an idempotency key. Unlike a ULID
// it does not show its age: once the result is deleted, a retry runs again.
func KeyCommandID(key string) string { return keyPrefix + key }

// checkCommandID rejects a malformed id, and one so old that its result may have been deleted. It
// also rejects one from too far in the future, which would outlive the retention.
func checkCommandID(id string, now time.Time, keep time.Duration) error {
	parsed, err := ulid.ParseStrict(id)
	if err != nil {
		return &input.Error{Field: "command_id", Value: input.Clip(id), Problem: "must be a ULID"}
	}
	made := ulid.Time(parsed.Time())
	if made.After(now.Add(nodehealth.MaxClockAhead)) {
		return &input.Error{Field: "command_id", Value: id, Problem: fmt.Sprintf("was made in the future, at %s; check the clock of the caller", timetext.Format(made.UTC()))}
	}
	if now.Sub(made) > MaxCommandAge(keep) {
		return fmt.Errorf("%w: %s is from %s, and results are kept for %s; check the clock of the caller, or use a new one",
			errTooOld, id, timetext.Format(made.UTC()), keep)
	}
	return nil
}

// MaxCommandAge returns how old the id of a command may be if results are kept for the given time. Half of that is
// left as a margin, so that a result is never deleted while its id still passes.
func MaxCommandAge(keep time.Duration) time.Duration { return keep / 2 }

// Do runs a command of a caller.
func (c *Core) Do(ctx context.Context, cmd decide.Command) (lease.Answer, bool, error) {
	r, err := c.cfg.Engine.Do(ctx, cmd)
	if err != nil {
		return lease.Answer{}, false, err
	}
	return r.Answer, r.Replayed, nil
}

// Refuse returns a refusal that is not stored, because the request could not become a command.
func Refuse(r lease.Reason, detail string) (lease.Answer, bool, error) {
	return lease.Answer{Code: lease.Rejected, Reason: r, Detail: detail}, false, nil
}

// errTooOld is returned for a command id whose result may have been deleted.
var errTooOld = errors.New("command_id is too old")

// RefuseCommand turns an error of Identify into the result of the request.
func RefuseCommand(err error) (lease.Answer, bool, error) {
	if errors.Is(err, errTooOld) {
		return Refuse(lease.CommandTooOld, err.Error())
	}
	return lease.Answer{}, false, err
}

// IdentifyCommand returns the command for what the caller sent, without its action.
func (c *Core) IdentifyCommand(principal, id string, sum Digests) (decide.Command, error) {
	cmd := decide.Command{
		ID: id, Principal: principal, Digest: sum.current,
		FormerDigest:      sum.former,
		SessionlessDigest: sum.sessionless,
	}
	if key, ok := strings.CutPrefix(id, keyPrefix); ok && strings.HasPrefix(principal, access.OperatorPrefix) {
		return cmd, input.CheckText("idempotency key", key, 4*idempotency.MaxKey)
	}
	if err := checkCommandID(id, c.cfg.Clock.Now(), c.cfg.Retention.Commands); err != nil {
		return decide.Command{}, err
	}
	return cmd, nil
}

// Digests tells a retry from another request with the same command id.
type Digests struct {
	verb    string
	current [sha256.Size]byte  // is stored
	former  *[sha256.Size]byte // is only compared; may be nil

	sessionless []byte // see InAnySession; may be nil
}

// Digest hashes what two requests with one command id must have in common. Nonces and fresh
// identifiers stay out of it.
//
// The result is stored, so the verb and the JSON of the request are a stored format. That includes
// the names and the order of the fields of every struct in it. A new field must add nothing while it
// is zero: tag it omitzero, or append it only when it is set. testdata/digests.txt pins each command.
func Digest(verb string, request any) Digests {
	return Digests{verb: verb, current: hashRequest(verb, request)}
}

// WithFormer also accepts the digest of the request in a former form. Data 0.1: it has stored such digests.
func (d Digests) WithFormer(request any) Digests {
	d.former = new(hashRequest(d.verb, request))
	return d
}

// InAnySession also accepts a retry from a later session of the node. The request must not contain the session.
func (d Digests) InAnySession(request any) Digests {
	sum := hashRequest(d.verb, request)
	d.sessionless = sum[:]
	return d
}

func hashRequest(verb string, request any) [sha256.Size]byte {
	text, err := json.Marshal(request)
	if err != nil { // requests are plain values
		text = []byte(err.Error())
	}
	return sha256.Sum256(append([]byte("forgeyard-command-v1\x00"+verb+"\x00"), text...))
}

// FormerFinding is the former form of a Finding. Data 0.1: its digests have this form.
type FormerFinding struct {
	Resolutions []lease.Resolution
	Reopen      bool
	Seen        string
}

// ToFormerFinding reports false if f uses a newer field, so that no former digest can be stored for it.
func ToFormerFinding(f Finding) (FormerFinding, bool) {
	return FormerFinding{f.Resolutions, f.Reopen, f.Seen}, len(f.Without) == 0 && f.Reason == ""
}

// detachedCallTimeout bounds a call that continues after its caller has disconnected.
const detachedCallTimeout = time.Minute

// Call changes something outside the transactions of the engine, and returns its encoded response.
type Call func(context.Context) ([]byte, error)

// RunOrReplay returns the stored response of cmd, or runs call and stores its response. The response is
// valid if the code of the answer is Done. It is encrypted in the store, because it can be a join token.
//
// Errors are not stored. A retry that arrives before the response is stored runs call again, and then
// both callers get the response that was stored first.
func (c *Core) RunOrReplay(ctx context.Context, cmd decide.Command, call Call) ([]byte, lease.Answer, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), detachedCallTimeout)
	defer cancel()
	aead, err := access.NewCipher(c.cfg.Sealer.Key[:], "forgeyard stored responses v1")
	if err != nil {
		return nil, lease.Answer{}, err
	}
	var response []byte
	var sealed string
	isRetry, err := c.hasStoredResult(ctx, cmd.Command)
	if err == nil && !isRetry {
		response, err = call(ctx)
		sealed = base64.StdEncoding.EncodeToString(aead.Seal(nil, nil, response, []byte(cmd.Principal)))
	}
	if err != nil {
		return nil, lease.Answer{}, err
	}
	a, _, err := c.Do(ctx, cmd.WithAction(decide.StoreResponse(sealed)))
	switch {
	case err == nil && a.Code == lease.Done:
		response, err = decryptResponse(aead, cmd, a.Detail)
	case !isRetry: // the call has taken effect, so it must not look rejected
		c.cfg.Log.Warn("a response was not stored: a retry runs the call again", zap.String("actor", cmd.Principal), zap.String("detail", a.Detail), zap.Error(err))
		return response, lease.Answer{Code: lease.Done}, nil
	}
	return response, a, err
}

// hasStoredResult rolls its transaction back, because a commit would use up the command id.
func (c *Core) hasStoredResult(ctx context.Context, cmd store.Command) (found bool, _ error) {
	errRollBack := errors.New("roll back")
	err := c.cfg.Store.Transact(ctx, store.Batch{Commands: []store.Command{cmd}}, func(l store.Loaded) (store.Changes, error) {
		_, found = l.Replayed[0]
		return store.Changes{}, errRollBack
	})
	if !errors.Is(err, errRollBack) {
		return false, fmt.Errorf("read the stored response: %w", err)
	}
	return found, nil
}

func decryptResponse(aead cipher.AEAD, cmd decide.Command, text string) ([]byte, error) {
	sealed, errDecode := base64.StdEncoding.DecodeString(text)
	response, err := aead.Open(nil, nil, sealed, []byte(cmd.Principal))
	if errDecode != nil || err != nil {
		return nil, &input.Error{
			Field:   "command_id",
			Value:   input.Clip(cmd.ID),
			Problem: "has succeeded before, but its response has expired or the receipt key has changed; use a new one to run the call again",
		}
	}
	return response, nil
}
