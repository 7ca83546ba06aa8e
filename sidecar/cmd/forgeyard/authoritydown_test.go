package main

import (
	"context"
	"net"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// siteAuthority is an authority that knows some domains, and counts the changes that it gets.
type siteAuthority struct {
	scripted
	pb.UnimplementedSiteServiceServer
	name                 string
	domains              []*pb.Domain
	readError, failsWith error // of the list of domains, and of each change
	changes              atomic.Int32
}

// ListDomains returns the first domain that covers the pattern, and those inside the pattern.
func (s *siteAuthority) ListDomains(_ context.Context, r *pb.ListDomainsRequest) (*pb.ListDomainsResponse, error) {
	list, asked := &pb.ListDomainsResponse{Site: s.name}, domain.Rest
	if r.GetPattern() != "" {
		var err error
		if asked, err = domain.ParsePattern(r.GetPattern()); err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
	}
	for _, d := range s.domains {
		covers := domain.Pattern(d.GetPattern()).Contains(asked)
		if covers || asked.Contains(domain.Pattern(d.GetPattern())) {
			list.Domains = append(list.Domains, d)
		}
		if covers {
			break
		}
	}
	return list, s.readError
}

func (s *siteAuthority) CreateReservation(context.Context, *pb.CreateReservationRequest) (*pb.CreateReservationResponse, error) {
	s.changes.Add(1)
	return &pb.CreateReservationResponse{}, s.failsWith
}

func (s *siteAuthority) RevokeNode(context.Context, *pb.RevokeNodeRequest) (*pb.RevokeNodeResponse, error) {
	s.changes.Add(1)
	return &pb.RevokeNodeResponse{Leases: 3, TwoPersonScopes: []string{prod, "acme/migration:shop"}}, s.failsWith
}

// newWest returns the site west, which owns the environments of acme.
func newWest() *siteAuthority {
	return &siteAuthority{
		name: "west",
		domains: []*pb.Domain{
			{Pattern: "acme/environment:*", Site: "west"}, {Pattern: "acme/device:*", Site: "west", Condition: "unconfirmed"}, {Pattern: "*", Site: "east"},
		},
	}
}

// fileOfDeadAuthority returns an operator's file whose authority refuses connections, or never responds.
func fileOfDeadAuthority(t *testing.T, hangs bool) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	if !hangs {
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				conn.Close()
			}
		}()
	}
	file := serveAuthority(t)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, regexp.MustCompile(`address: .*`).ReplaceAll(text, []byte("address: "+l.Addr().String())), 0o600))
	return file
}

func besideWest(t *testing.T, east string, west *siteAuthority) string {
	return withSites(t, east, "east: operator.yaml, west: "+serveService(t, west))
}

func operate(t *testing.T, file, line string) (code int, errOut string) {
	code, _, errOut = forgeyard(t, append(strings.Fields(line), "--config", file)...)
	return code, errOut
}

const freezeProd = "concurrency freeze --until 1h --reason holiday acme/environment:prod-*-eu"

func TestOperatorsFindTheOwnerWhenTheirFirstSiteIsDown(t *testing.T) {
	t.Parallel()
	for name, east := range map[string]string{
		"closes connections":    fileOfDeadAuthority(t, false),
		"hangs":                 fileOfDeadAuthority(t, true),
		"has lost its database": serveService(t, &siteAuthority{readError: status.Error(codes.Unavailable, "the store is unavailable")}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			west := newWest()
			file := besideWest(t, east, west)
			for _, line := range []string{freezeProd, "concurrency explain " + prod} {
				code, errOut := operate(t, file, line)
				require.Zero(t, code, errOut)
				require.Regexp(t, `site east at \S+ is unavailable \(.+\); asking site west at `, errOut)
			}
			require.EqualValues(t, 1, west.changes.Load())
			code, errOut := operate(t, file, "concurrency leases")
			require.Zero(t, code, errOut)
			require.Regexp(t, `site east at .* so its rows are missing: this list is that of site west at \S+ alone`, errOut)
		})
	}
}

func TestAnOperatorsCommandLeavesADeadSiteOnlyForTheOwner(t *testing.T) {
	t.Parallel()
	west := newWest()
	file := besideWest(t, fileOfDeadAuthority(t, false), west)
	const freeze = "concurrency freeze --until 1h --reason holiday "
	for line, want := range map[string]string{
		freeze + "acme/*":           `That was site east at \S+ Also tried: site west at \S+ \(.+\)`,
		freeze + "acme/env*":        "Also tried: site west",
		freeze + "acme/migration:*": `\(\* belongs to site east\)`,
		freeze + "acme/device:a":    "Also tried: site west",
		freezeProd + " --site east": `operator.yaml\n$`,
		"concurrency status":        `operator.yaml\n$`,
		"concurrency nodes revoke node-a --in-advance --reason stolen": `operator.yaml\n$`,
	} {
		code, errOut := operate(t, file, line)
		require.Equal(t, cli.ExitUnreachable, code, line)
		require.Regexp(t, want, errOut, line)
	}
	require.Zero(t, west.changes.Load())

	code, errOut := operate(t, besideWest(t, fileOfDeadAuthority(t, false), &siteAuthority{}), freezeProd)
	require.Equal(t, cli.ExitUnreachable, code)
	require.Contains(t, errOut, "it has joined no other site")
}

func TestAChangeThatMayHaveArrivedIsNotSentElsewhere(t *testing.T) {
	t.Parallel()
	east, west := &siteAuthority{failsWith: status.Error(codes.Unavailable, "the connection has ended")}, newWest()
	code, errOut := operate(t, besideWest(t, serveService(t, east), west), freezeProd)
	require.Equal(t, cli.ExitUnreachable, code, errOut)
	require.Equal(t, []int32{1, 0}, []int32{east.changes.Load(), west.changes.Load()})
}

func TestRevokeWarnsOfScopesThatNeedTwoPeople(t *testing.T) {
	t.Parallel()
	code, errOut := operate(t, serveService(t, newWest()), "concurrency nodes revoke node-a --reason stolen")
	require.Zero(t, code, errOut)
	require.Contains(t, errOut, "force release requires two operators: "+prod+", acme/migration:shop.")
}
