package coordinator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// maxCommandClockSkew is how far a caller's clock may run ahead of the authority's.
const maxCommandClockSkew = 10 * time.Minute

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
	if made.After(now.Add(maxCommandClockSkew)) {
		return &input.Error{Field: "command_id", Value: id, Problem: fmt.Sprintf("was made in the future, at %s; check the clock of the caller", made.UTC().Format(time.RFC3339))}
	}
	// Half of the retention is left as a margin, so that a result is never
	// deleted while its id still passes.
	if now.Sub(made) > keep/2 {
		return fmt.Errorf("%w: %s is from %s, and results are kept for %s; use a new one", errTooOld, id, made.UTC().Format(time.RFC3339), keep)
	}
	return nil
}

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
	cmd := decide.Command{Command: store.Command{ID: id, Principal: principal, Digest: sum.current}, FormerDigest: sum.former}
	if key, ok := strings.CutPrefix(id, keyPrefix); ok && strings.HasPrefix(principal, access.PersonPrefix) {
		return cmd, input.CheckText("idempotency key", key, 4*idempotency.MaxKey)
	}
	if err := checkCommandID(id, c.cfg.Clock.Now(), c.cfg.Retention.Commands); err != nil {
		return decide.Command{}, err
	}
	return cmd, nil
}
