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

func TestTheHealthOfNodesIsListedWorstFirst(t *testing.T) {
	t.Parallel()
	d := durationpb.New
	g := &show.Grid{}
	writeHealth(g, []*pb.Node{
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

func TestWriteHealth_PrintsAnOutageOnceAndTheErrorOfAJob(t *testing.T) {
	t.Parallel()
	newNode := func(name, jobError string) *pb.Node {
		return &pb.Node{Name: name, Health: &pb.NodeHealth{
			JobError:  jobError,
			Uncertain: []*pb.UncertainPeriod{{Lasted: durationpb.New(7 * time.Second), Cause: "shared-outage"}},
			Outages:   []*pb.SharedOutage{{StartedAt: timestamppb.New(time.Unix(1e9, 0)), Lasted: durationpb.New(16 * time.Second)}},
		}}
	}
	g := &show.Grid{}

	writeHealth(g, []*pb.Node{newNode("a", ""), newNode("b", "--confine: denied"), newNode("c", "")})

	text := strings.Join(g.Lines(), "\n")
	require.Contains(t, text, "b cannot run jobs: --confine: denied")
	require.Contains(t, text, "the authority or of the network")
	require.Equal(t, 1, strings.Count(text, "\t16s"))
	require.NotContains(t, text, "\t7s")
}
