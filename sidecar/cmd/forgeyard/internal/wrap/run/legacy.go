//go:build linux

package run

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// acquireLegacyCheck asks a sidecar or an authority of 0.3 or earlier, which knows nothing of the job. It
// returns nil for an open scope.
func acquireLegacyCheck(ctx context.Context, c *client.Client, s scope.Scope, options []client.Option) (*client.Hold, error) {
	if evidence, err := fetchEvidenceToCheck(ctx, c, s); evidence == nil {
		return nil, err
	}
	hold, err := c.Acquire(ctx, s, options...)
	if err == nil {
		return hold, nil
	}
	if evidence, readErr := fetchEvidenceToCheck(ctx, c, s); evidence == nil && readErr == nil {
		return nil, nil // the check of another run has reopened it
	}
	return nil, err
}

// hasLegacyBlockChanged tells two blocks apart by their texts, because a sidecar or an authority before 0.5
// sends no id. It also reports true if only the text of one block has changed.
func hasLegacyBlockChanged(before, now ownership.Place) bool { return before.Parked != now.Parked }

// toLegacyOutcomes replaces the outcome unknown, which 0.3 does not have. It fails if that would free a key.
func toLegacyOutcomes(found []lease.Resolution, evidence *pb.Evidence) ([]lease.Resolution, error) {
	for i, r := range found {
		if r.Outcome != effect.Unknown {
			continue
		}
		hasKey := slices.ContainsFunc(evidence.GetEffects(), func(e *pb.ReportedEffect) bool {
			return e.GetEffect().GetId() == r.Effect && e.GetEffect().GetIdempotencyKey() != ""
		})
		if hasKey {
			return nil, fmt.Errorf("effect %[1]s has an idempotency key: print `succeeded %[1]s` or `failed %[1]s`, or upgrade the authority and the sidecar", r.Effect)
		}
		found[i].Outcome = effect.Failed
	}
	return found, nil
}

// detailAsPhrase turns the detail of a refusal into a phrase: "frozen by person:ann". Every sidecar
// puts the cause and a colon first, for callers of 0.3 and earlier.
func detailAsPhrase(detail string) string {
	return strings.NewReplacer(
		"frozen: by ", "frozen by ",
		"drained: by ", "drained by ",
		"reserved: for ", "reserved for ",
		"reservation-not-due: ", "",
		"foreign-tenant: ", "",
	).Replace(detail)
}
