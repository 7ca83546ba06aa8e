package sidecartest

import (
	"context"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// KeyRecord returns the record of an idempotency key, or the zero record.
func (a *Authority) KeyRecord(n idempotency.Name) (found idempotency.Record) {
	a.update(func() {
		list, err := a.replica.Operators.Keys(context.Background(), inmemory.Admin("test"), inmemory.KeyQuery{})
		require.NoError(a.t, err)
		for _, r := range list.Rows {
			if r.Name == n {
				found = r
			}
		}
	})
	return found
}

// BeginKeyOnOtherNode lets node-b ask to execute a request, with a new attempt.
func (a *Authority) BeginKeyOnOtherNode(c idempotency.Caller) (response idempotency.Answer) {
	a.onOtherNode(func(other session) {
		var err error
		response, err = other.conn.BeginKey(context.Background(), idempotency.BeginRequest{Caller: c, Attempt: a.replica.NewID()})
		require.NoError(a.t, err)
	})
	return response
}

// RejectKeys makes response the response to every request about a key. nil ends that.
func (a *Authority) RejectKeys(response *idempotency.Answer) {
	a.update(func() { a.keyRejection = response })
}

// DropKeyResponses makes the authority execute requests about keys and lose the responses, or ends that.
func (a *Authority) DropKeyResponses(drop bool) { a.update(func() { a.dropKeyResponses = drop }) }

// sendKeyRequest applies RejectKeys and DropKeyResponses to a request.
func sendKeyRequest[Q any](ctx context.Context, a *Authority, send request[Q, idempotency.Answer], q Q) (idempotency.Answer, error) {
	return retryKey(ctx, a.Link, func(c *nodetest.Conn, ctx context.Context, q Q) (idempotency.Answer, error) {
		if a.keyRejection != nil {
			return *a.keyRejection, nil
		}
		response, err := send(c, ctx, q)
		if a.dropKeyResponses {
			return idempotency.Answer{}, keeper.ErrUnreachable
		}
		return response, err
	}, q)
}

// BeginKey implements once.Authority.
func (a *Authority) BeginKey(ctx context.Context, r idempotency.BeginRequest) (idempotency.Answer, error) {
	return sendKeyRequest(ctx, a, (*nodetest.Conn).BeginKey, r)
}

// CompleteKey implements once.Authority.
func (a *Authority) CompleteKey(ctx context.Context, r idempotency.CompleteRequest) (idempotency.Answer, error) {
	return sendKeyRequest(ctx, a, (*nodetest.Conn).CompleteKey, r)
}

// InspectKey implements once.Authority.
func (a *Authority) InspectKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return sendKeyRequest(ctx, a, (*nodetest.Conn).InspectKey, r)
}

// WatchKey implements once.Authority.
func (a *Authority) WatchKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return sendKeyRequest(ctx, a, (*nodetest.Conn).WatchKey, r)
}
