package operator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func TestTheHealthOfNodesIsListedWorstFirst(t *testing.T) {
	t.Parallel()
	d := durationpb.New
	g := &show.Grid{}
	writeHealthRows(g, []*pb.Node{
		{Name: "a", Health: &pb.NodeHealth{Condition: "stopped"}},
		{Name: "b", Leases: 2, Health: &pb.NodeHealth{
			Condition:      "recovered",
			Place:          "lab",
			RenewedAgo:     d(time.Second),
			RenewalUsual:   d(100 * time.Microsecond),
			RenewalSlowest: d(1500 * time.Millisecond),
			ClockAhead:     d(-time.Minute),
			Uncertain:      []*pb.UncertainPeriod{{Lasted: d(7 * time.Second), Cause: "stood-still", Lost: true}},
		}},
		{Name: "c", Health: &pb.NodeHealth{Condition: "silent", RenewedAgo: d(time.Hour), ClockAhead: d(time.Millisecond)}},
	})
	require.Equal(t, []string{
		"c\tsilent\t-\t0\t1h0m0s ago\t-\t-\t-\tright\t-",
		"b\trecovered\tlab\t2\t1s ago\t1ms\t1.5s\t1\t1m behind\t-",
		"a\tstopped\t-\t0\t-\t-\t-\t-\t-\t-",
		"\nuncertain in the last hour:", "NODE\tFROM\tFOR\tCAUSE\tPAST DEADLINE",
		"b\t-\t7s\tstood-still\tyes",
	}, g.Lines()[1:])
}
