package operator

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func TestTables_SaySharedOnlyInTheLastColumn(t *testing.T) {
	t.Parallel()
	tables := map[string]func(g *show.Grid, isShared bool){
		"leases": func(g *show.Grid, isShared bool) {
			writeLeaseRows(g, []*pb.LeaseRow{{Lease: &pb.Lease{State: "live", Shared: isShared}}}, leaseColumns{history: true}, true)
		},
		"waiters": func(g *show.Grid, isShared bool) {
			writeWaiterRows(g, []*pb.Waiting{{Mode: "queue", Shared: isShared}}, true)
		},
	}
	for name, write := range tables {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listWords := func(isShared bool) []string {
				var g show.Grid
				var out strings.Builder
				write(&g, isShared)
				require.NoError(t, g.Write(&out))
				return strings.Fields(out.String())
			}
			want := listWords(false)
			want[len(want)-1] = "shared"
			require.Equal(t, want, listWords(true))
		})
	}
}
