package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// crowded is an authority with many leases, none of which matches a scope.
type crowded struct {
	scripted
	leases int
}

func (crowded) GetStatus(context.Context, *pb.GetStatusRequest) (*pb.GetStatusResponse, error) {
	return &pb.GetStatusResponse{Abilities: compat.List()}, nil
}

func (c crowded) ListLeases(_ context.Context, r *pb.ListLeasesRequest) (*pb.ListLeasesResponse, error) {
	list := &pb.ListLeasesResponse{}
	if r.GetScope() != "" {
		return list, nil
	}
	from, _ := strconv.Atoi(r.GetPageToken())
	to := min(from+int(cmp.Or(r.GetLimit(), 1000)), from+1200, c.leases)
	list.Total = int32(c.leases)
	if to < c.leases {
		list.NextPageToken = strconv.Itoa(to)
	}
	for i := from; i < to; i++ {
		list.Leases = append(list.Leases, &pb.LeaseRow{Lease: &pb.Lease{Scope: fmt.Sprint("acme/custom:", i)}})
	}
	return list, nil
}

func (crowded) ForceRelease(_ context.Context, r *pb.ForceReleaseRequest) (*pb.ForceReleaseResponse, error) {
	return &pb.ForceReleaseResponse{Answer: &pb.Answer{Code: "rejected", Detail: fmt.Sprintf("epoch %d: not held", r.GetEpoch())}}, nil
}

func TestAListIsPrintedWholeOrSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	paged := serveService(t, crowded{leases: 2950})
	for _, c := range []struct {
		config, args string
		rows         int
		last, says   string
	}{
		{paged, "leases", 2950, "acme/custom:2949", ""},
		{paged, "leases --limit 2950", 2950, "acme/custom:2949", ""},
		{paged, "leases --limit 1300", 1300, "acme/custom:1299", "1,300 of 2,950; --limit 0 prints all, and --page-token 1300 the next ones"},
		{paged, "leases --page-token 1300", 1650, "acme/custom:2949", ""},
		{paged, "leases --scope acme/environment:staging", 0, "SCOPE", "scope acme/environment:staging: not found"},
		{paged, "leases --scope " + prod, 0, "SCOPE", ""},
		{paged, "leases --scope acem/*", 0, "SCOPE", "pattern acem/*: no lease is on record for a scope that matches it and that you can see; check the spelling"},
	} {
		code, out, errOut := forgeyard(t, append([]string{"concurrency", "--config", c.config}, strings.Fields(c.args)...)...)
		require.Zero(t, code, errOut)
		lines := strings.Split(strings.TrimSpace(out), "\n")
		require.Len(t, lines, c.rows+1, c.args)
		require.Equal(t, c.last, strings.Fields(lines[c.rows])[0], c.args)
		require.Equal(t, c.says, strings.TrimSpace(strings.TrimPrefix(errOut, "forgeyard: ")), c.args)
	}
}

func TestEndedLeases_AreLimitedOnlyOnATerminal(t *testing.T) {
	t.Parallel()
	config := serveService(t, crowded{leases: 1500})
	const notice = "forgeyard: the newest 1,000 of 1,500; --limit 0 prints all"
	for args, wantRows := range map[string]int{"--ended": 1000, "--state ended": 1000, "--ended --limit 0": 1500, "--ended --limit 7": 7, "--node n": 1500} {
		t.Run(args, func(t *testing.T) {
			screen := strings.Join(readScreen(t, 200, strings.Fields("leases --config "+config+" "+args)...), "\n")
			require.Equal(t, wantRows, strings.Count(screen, "acme/custom:"))
			require.Equal(t, wantRows == 1000, strings.Contains(screen, notice))
		})
	}
	t.Run("in a pipe", func(t *testing.T) {
		code, out, errOut := forgeyard(t, "leases", "--ended", "--config", config)
		require.Zero(t, code, errOut)
		require.Equal(t, 1500, strings.Count(out, "acme/custom:"))
		require.Equal(t, 1, strings.Count(out, "REJECTED WRITES"), "ended leases may follow the first page")
	})
}

func TestJSONHasTheTotalAndTheTokenOfTheLastPage(t *testing.T) {
	t.Parallel()
	config := serveService(t, crowded{leases: 2950})
	for limit, next := range map[int]string{1300: "1300", 2950: ""} {
		code, out, errOut := forgeyard(t, "concurrency", "leases", "-o", "json", "--limit", strconv.Itoa(limit), "--config", config)
		require.Zero(t, code, errOut)
		var got struct {
			Leases []struct{}
			Total  int
			Next   string `json:"next_page_token"`
		}
		require.NoError(t, json.Unmarshal([]byte(out), &got))
		require.Equal(t, []any{limit, 2950, next}, []any{len(got.Leases), got.Total, got.Next})
	}
}

func TestForceReleaseTakesTheShortFormOfAnEpoch(t *testing.T) {
	t.Parallel()
	config := serveService(t, crowded{})
	for text, want := range map[string]int{"1·7": cli.ExitRefused, "1.7": cli.ExitRefused, "1,7": cli.ExitUsage} {
		code, _, errOut := forgeyard(t, "concurrency", "force-release", prod, "--epoch", text, "--reason", "r", "--config", config)
		require.Equal(t, want, code, errOut)
		require.Contains(t, errOut, map[int]string{cli.ExitRefused: "epoch 1.7:", cli.ExitUsage: "such as 101038.15"}[want])
	}
}

// loanBehindHistory has a page of ended leases, and after it a loan.
type loanBehindHistory struct {
	pb.UnimplementedConcurrencyServiceServer
}

func (loanBehindHistory) GetStatus(context.Context, *pb.GetStatusRequest) (*pb.GetStatusResponse, error) {
	return &pb.GetStatusResponse{Abilities: compat.List()}, nil
}

func (loanBehindHistory) ListLeases(_ context.Context, r *pb.ListLeasesRequest) (*pb.ListLeasesResponse, error) {
	if r.GetEnded() && r.GetPageToken() == "" {
		return &pb.ListLeasesResponse{Leases: []*pb.LeaseRow{{Lease: &pb.Lease{Scope: prod, State: "ended"}}}, NextPageToken: "next"}, nil
	}
	return &pb.ListLeasesResponse{Leases: []*pb.LeaseRow{{Lease: &pb.Lease{Scope: prod, State: "live", PlannedEnd: timestamppb.Now()}}}}, nil
}

func TestLeases_PipeHasTheColumnOfALaterPage(t *testing.T) {
	t.Parallel()
	code, out, errOut := forgeyard(t, "leases", "--ended", "--config", serveService(t, loanBehindHistory{}))

	require.Zero(t, code, errOut)
	require.Contains(t, out, "UNTIL")
}
