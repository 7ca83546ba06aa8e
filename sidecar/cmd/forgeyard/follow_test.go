package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// sender is an authority that sends everybody to one site.
type sender struct {
	scripted
	pb.UnimplementedSiteServiceServer
	to    string
	asked atomic.Int32
}

func (s *sender) refusal() error {
	s.asked.Add(1)
	a := &pb.Answer{Code: "rejected", Reason: "other-site", Site: s.to, Detail: prod + " belongs to site " + s.to + " (https://elsewhere.invalid)"}
	st, err := status.New(codes.FailedPrecondition, "other-site: "+a.GetDetail()).WithDetails(a)
	if err != nil {
		return err
	}
	return st.Err()
}

func (s *sender) Preview(context.Context, *pb.PreviewRequest) (*pb.PreviewResponse, error) {
	return nil, s.refusal()
}

func (s *sender) TakeOver(context.Context, *pb.TakeOverRequest) (*pb.TakeOverResponse, error) {
	return nil, s.refusal()
}

func withSites(t *testing.T, file, sites string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, append(text, "sites: {"+sites+"}\n"...), 0o600))
	return file
}

func TestACommandIsRepeatedAtTheSiteThatTheFileKnows(t *testing.T) {
	t.Parallel()
	west := serveAuthority(t)
	east := withSites(t, serveService(t, &sender{to: "west"}), "west: "+west)
	_, want, _ := forgeyard(t, "concurrency", "preview", prod, "--config", west)

	code, out, errOut := forgeyard(t, "concurrency", "preview", prod, "--config", east)
	require.Zero(t, code, errOut)
	require.Equal(t, want, out)
	require.Regexp(t, `^forgeyard: `+prod+` belongs to site west \(https://elsewhere.invalid\); asking 127.0.0.1:\d+, as `+west+" says\n$", errOut)

	require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(west), "token"), []byte("another\n"), 0o600))
	code, _, errOut = forgeyard(t, "concurrency", "preview", prod, "--config", east)
	require.Equal(t, cli.ExitRefused, code, "west would have taken the token of east")
	require.Contains(t, errOut, "the bearer token is not known")
}

func TestASiteThatTheFileDoesNotKnowIsOnlyNamed(t *testing.T) {
	t.Parallel()
	code, _, errOut := forgeyard(t, "concurrency", "preview", prod, "--config", serveService(t, &sender{to: "west"}))
	require.Equal(t, cli.ExitRefused, code)
	require.Equal(t, "forgeyard: "+prod+" belongs to site west (https://elsewhere.invalid)\n", errOut)
}

func TestSitesThatNameEachOtherAreAskedOnce(t *testing.T) {
	t.Parallel()
	east, west := &sender{to: "west"}, &sender{to: "east"}
	file := withSites(t, serveService(t, east), "east: operator.yaml, west: "+serveService(t, west))
	code, _, errOut := forgeyard(t, "concurrency", "preview", prod, "--config", file)
	require.Equal(t, cli.ExitRefused, code)
	require.Contains(t, errOut, "was asked already")
	require.Equal(t, []int32{1, 1}, []int32{east.asked.Load(), west.asked.Load()})
}

func TestATakeOverAndACommandAtAChosenSiteDoNotFollow(t *testing.T) {
	t.Parallel()
	east, west := &sender{to: "west"}, &sender{to: "east"}
	file := withSites(t, serveService(t, east), "east: operator.yaml, west: "+serveService(t, west))
	code, _, errOut := forgeyard(t, "take-over", "acme/*", "--down-since", "5m", "--reason", "power cut", "--config", file)
	require.Equal(t, cli.ExitRefused, code, errOut)
	require.Equal(t, []int32{1, 0}, []int32{east.asked.Load(), west.asked.Load()})

	code, _, errOut = forgeyard(t, "concurrency", "preview", prod, "--config", file, "--site", "west")
	require.Equal(t, cli.ExitRefused, code, errOut)
	require.Equal(t, []int32{1, 1}, []int32{east.asked.Load(), west.asked.Load()})
}

func TestASiteThatCannotBeChosenIsAMistakeOfUsage(t *testing.T) {
	t.Parallel()
	file := withSites(t, serveAuthority(t), "east: operator.yaml")
	for line, want := range map[string]string{
		"concurrency status --site west":                `--site "west": no such site: under sites, ` + file + " has east",
		"concurrency status --site=":                    `--site "": no such site`,
		"sidecar status --site east":                    file + " has no socket",
		"sidecar status --site east --socket some.sock": "cannot be combined with --socket",
	} {
		code, _, errOut := forgeyard(t, append(strings.Fields(line), "--config", file)...)
		require.Equal(t, cli.ExitUsage, code, line)
		require.Contains(t, errOut, want)
	}
}
