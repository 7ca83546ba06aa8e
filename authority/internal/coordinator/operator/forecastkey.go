package operator

import (
	"cmp"
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// ForecastResolveKey is the dry run of ResolveKey. For each finding about one attempt, it returns the
// response that a retry of the request then gets, or the rejection of the finding.
func (c *Coordinator) ForecastResolveKey(ctx context.Context, p access.Person, attempt string, findings []KeyFinding) ([]idempotency.Answer, error) {
	rec, err := c.findReadableAttempt(ctx, p, attempt)
	if err != nil {
		return nil, err
	}
	current, err := c.newKeyStateResolver(ctx)
	if err != nil {
		return nil, err
	}
	f, policy := c.core.Facts(c.StoreNow()), c.core.KeyPolicy(rec.Name)
	retrier := lease.Session{ID: previewText, Nonce: previewText, Tenants: []string{rec.Name.Tenant}, TTL: time.Minute, ExpiresAt: f.Now.Add(time.Minute)}
	retry := idempotency.BeginRequest{Attempt: c.cfg.NewID(), Caller: idempotency.Caller{Session: retrier.ID, Nonce: retrier.Nonce, Name: rec.Name, Digest: rec.Digest}}
	out := make([]idempotency.Answer, len(findings))
	for i, found := range findings {
		records := idempotency.Case{Record: current(rec), Sessions: map[string]lease.Session{retrier.ID: retrier}}
		found.Seen = cmp.Or(found.Seen, previewText)
		if _, out[i] = idempotency.Resolve(f, policy, records, found.toResolveRequest(p, rec)); out[i].Code == idempotency.Resolved {
			records.Record = *out[i].Record
			_, out[i] = idempotency.Begin(f, policy, records, retry)
		}
	}
	return out, nil
}
