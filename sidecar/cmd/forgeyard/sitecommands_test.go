package main

import (
	"cmp"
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
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

func TestAnAuthorityThatLacksACallIsCalledTooOld(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for _, line := range []string{"sites", "domains", "domains ask west", "handover acme/* --to west --reason r", "take-over acme/* --down-since 14:02 --reason r"} {
		code, _, said := forgeyard(t, append(strings.Fields(line), "-c", config)...)
		require.Equal(t, 1, code, line)
		require.Contains(t, said, "is too old for this command: upgrade it", line)
	}
}

func TestAMistakeInACommandOfSitesIsNamedBeforeAnybodyIsAsked(t *testing.T) {
	t.Parallel()
	empty, large := filepath.Join(t.TempDir(), "empty"), filepath.Join(t.TempDir(), "large")
	require.NoError(t, os.WriteFile(empty, []byte("\r\n"), 0o600))
	require.NoError(t, os.WriteFile(large, []byte(strings.Repeat("a", wire.MaxSiteMessage+1)), 0o600))
	for line, want := range map[string]string{
		"handover main.go root.go --to west --reason r":              `["main.go" "root.go"]: the shell has replaced a * by the names of files`,
		"take-over testdata/audit.txt --down-since 14:02 --reason r": "the shell has replaced a *",
		"domains doc.go main.go root.go testdata":                    "the shell has replaced a *",
		"handover acme/* --to west --reason closer to us":            "A value with spaces needs quotes",
		"take-over acme/* --down-since 5m ago --reason r":            "A value with spaces needs quotes",
		"take-over acme/* --down-since lately --reason r":            `--down-since "lately"`,
		"take-over acme/* --down-since= --reason r":                  "--down-since is empty",
		"handover --to west --reason r":                              "the pattern is missing",
		"handover acme/* --reason r":                                 "--to is missing",
		"handover acme/* --to west":                                  "--reason is missing",
		"handover acme/* --cancel --to west":                         "--cancel takes only the pattern",
		"domains standby acme/* --reason r":                          "either --site",
		"domains standby acme/* --none --site west --reason r":       "either --site",
		"domains opne acme/*":                                        "did you mean open?",
		"domains acme":                                               "'acme/*'",
		"sites ad":                                                   "did you mean add?",
		"sites join east east.example:7401":                          "its code",
		"domains learn " + empty:                                     "is empty",
		"domains answer -":                                           "standard input: is empty",
		"domains learn " + large:                                     "is too large",
	} {
		code, _, said := forgeyard(t, strings.Fields(line)...)
		require.NotZero(t, code, line)
		require.Contains(t, said, want, line)
	}
}

// meets stores a site that is named with the right code.
type meets struct {
	scripted
	pb.UnimplementedSiteServiceServer
}

func (meets) AddSite(_ context.Context, r *pb.MeetSiteRequest) (*pb.MeetSiteResponse, error) {
	return &pb.MeetSiteResponse{Stored: r.GetCode() == "WEST", Code: "WEST", OwnName: "east", OwnCode: "EAST"}, nil
}

// wakes answers the third request.
type wakes struct {
	meets
	asked *atomic.Int32
}

func (w wakes) TakeOver(context.Context, *pb.TakeOverRequest) (*pb.TakeOverResponse, error) {
	if w.asked.Add(1) == 3 {
		return &pb.TakeOverResponse{}, nil
	}
	st, err := status.New(codes.Unavailable, "the site waits").WithDetails(&pb.Answer{Reason: "site-waits"})
	return nil, cmp.Or(err, st.Err())
}

func TestADecisionIsRepeatedWhileTheSiteLearnsWhetherItWasDown(t *testing.T) {
	t.Parallel()
	config := serveService(t, wakes{asked: &atomic.Int32{}})
	code, _, said := forgeyard(t, "take-over", "acme/*", "--down-since", "5m ago", "--reason", "r", "-c", config)
	require.Zero(t, code, said)
	require.Equal(t, "forgeyard: the site waits; trying again\n", said)
}

func TestOnATerminalSitesAddAsksWhetherTheCodeIsTheSame(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	config := serveService(t, meets{})
	for keys, want := range map[string]string{"y\n": "  forgeyard sites join east https://127.0.0.1:", "\n": "forgeyard: nothing was stored"} {
		o := startOnTerminal(t, self, "sites", "add", "west", "west.example:7401", "-c", config)
		o.see("has the code WEST")
		o.types(keys)
		o.see(want)
	}
}

// freezesInPart answers as a site that owns a part of the pattern.
type freezesInPart struct{ scripted }

func (freezesInPart) CreateReservation(_ context.Context, r *pb.CreateReservationRequest) (*pb.CreateReservationResponse, error) {
	return &pb.CreateReservationResponse{Reservation: &pb.Reservation{On: r.GetOn(), Except: []string{"acme/device:*"}, Note: "it does not hold at west"}}, nil
}

func TestAFreezeSaysWhereItDoesNotHold(t *testing.T) {
	t.Parallel()
	code, out, said := forgeyard(t, "concurrency", "freeze", "acme/*", "--until", "2h", "--reason", "r", "-c", serveService(t, freezesInPart{}))
	require.Zero(t, code, said)
	require.Contains(t, out, "acme/* except acme/device:*")
	require.Contains(t, said, "forgeyard: it does not hold at west\n")
}
