package coordinator

import (
	"context"
	"crypto/cipher"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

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
		return nil, &input.Error{Field: "command_id", Value: input.Clip(cmd.ID),
			Problem: "has succeeded before, but its response has expired or the receipt key has changed; use a new one to run the call again"}
	}
	return response, nil
}
