package localapi

import (
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// isResentWithoutWait reports whether a request had no wait before a restart of the sidecar.
//
// Caller 0.5: its clients send such a request again with a wait of one millisecond, of which they have used none.
func isResentWithoutWait(r *pb.HoldRequest) bool {
	hasUsedNone := r.GetWaited() != nil && r.GetWaited().AsDuration() == 0
	return hasUsedNone && r.GetWait().AsDuration() == time.Millisecond
}
