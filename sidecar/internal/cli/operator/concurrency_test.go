package operator

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

const prod = "acme/environment:prod"

func at(minute int) *timestamppb.Timestamp {
	return timestamppb.New(time.Date(2026, 1, 2, 3, minute, 0, 0, time.UTC))
}

// A person who reconciles has neither node nor heartbeat: the claim is shown with its end.
func TestAPersonsClaimIsShownWithItsEnd(t *testing.T) {
	t.Parallel()
	ann, left := &pb.Holder{Kind: "person", Id: "person:ann"}, durationpb.New(42*time.Minute)
	l := &pb.Lease{Scope: prod, Holder: ann, Epoch: 8, State: "live", AcquiredAt: at(4), MaxUntil: at(46)}
	g := &show.Grid{}
	writeLeaseRows(g, []*pb.LeaseRow{{Lease: l, Alive: true, ExpiresIn: left}, {Lease: l}}, leaseColumns{}, false)
	require.Equal(t, []string{prod, "person:ann", "-", "8", "live", "claimed", "42m0s, at " + show.When(at(46)), show.When(at(4)), "-"}, strings.Split(g.Lines()[1], "\t"))
	require.Equal(t, "no", strings.Split(g.Lines()[2], "\t")[5], "its time is over")
	text := formatHolderSummary(&pb.Summary{Holder: ann, Epoch: 8, Since: at(4), Alive: true, ExpiresIn: left})
	require.Equal(t, "person:ann with epoch 8 since "+show.When(at(4))+" (claimed for another 42m0s)", text)
}

func TestAReservationCanBeginNow(t *testing.T) {
	t.Parallel()
	for _, from := range []string{"", "now", "Now"} {
		r := &pb.CreateReservationRequest{}
		require.NoError(t, periodFlags{from: from, until: "2h"}.applyToRequest(nil, r, time.Now()))
		require.Nil(t, r.GetStartsAt(), "by the authority's clock")
		require.NotNil(t, r.GetExpiresAt())
	}
}
