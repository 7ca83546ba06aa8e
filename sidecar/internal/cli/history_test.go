package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

var errAuthority = errors.New("the authority has failed")

// history is an authority whose pages have two rows.
type history struct {
	rows         int
	failsAt      int  // the first row that cannot be read; 0: none
	ignoresSkip  bool // it always counts
	countsSlowly bool

	out           bytes.Buffer
	messages      bytes.Buffer
	counts        int
	printedAtLast int // the bytes of out at the last call
}

func (h *history) readPage(ctx context.Context, token string, limit int32, skipsTotal bool) (names []string, next string, total int32, _ error) {
	h.printedAtLast = h.out.Len()
	from, _ := strconv.Atoi(token)
	if h.failsAt > 0 && from >= h.failsAt {
		return nil, "", 0, errAuthority
	}
	if !skipsTotal && h.countsSlowly {
		<-ctx.Done()
		return nil, "", 0, ctx.Err()
	}
	if !skipsTotal || h.ignoresSkip {
		h.counts++
		total = int32(h.rows)
	}
	to := min(from+2, from+int(limit), h.rows)
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprintf("für\n%d", i))
	}
	if to < h.rows {
		next = strconv.Itoa(to)
	}
	return names, next, total, nil
}

func (h *history) listScopes(ctx context.Context, r *pb.ListScopesRequest, _ ...grpc.CallOption) (*pb.ListScopesResponse, error) {
	names, next, total, err := h.readPage(ctx, r.GetPageToken(), r.GetLimit(), r.GetSkipTotal())
	list := &pb.ListScopesResponse{NextPageToken: next, Total: total}
	for _, name := range names {
		list.Scopes = append(list.Scopes, &pb.ListedScope{Scope: name, Holders: []*pb.Holder{{Id: "web"}}})
	}
	return list, err
}

func (h *history) listWaiters(ctx context.Context, r *pb.ListWaitersRequest, _ ...grpc.CallOption) (*pb.ListWaitersResponse, error) {
	names, next, total, err := h.readPage(ctx, r.GetPageToken(), r.GetLimit(), r.GetSkipTotal())
	list := &pb.ListWaitersResponse{NextPageToken: next, Total: total}
	for _, name := range names {
		list.Waiters = append(list.Waiters, &pb.Waiting{Request: name})
	}
	return list, err
}

func writeScopes(g *show.Grid, list *pb.ListScopesResponse) {
	g.Header("SCOPE", "WAITING", "STATE")
	for _, s := range list.GetScopes() {
		g.Row(s.GetScope(), s.GetWaiting(), s.GetState())
	}
	for _, s := range list.GetScopes() {
		g.Line("a note on %s", s.GetScope())
	}
}

func (h *history) newApp(format string) *App {
	return &App{Out: &h.out, Err: &h.messages, Output: format}
}

func (h *history) printScopes(t *testing.T, format string, p Pages) error {
	_, err := PrintHistory(t.Context(), h.newApp(format), p, &pb.ListScopesRequest{}, h.listScopes, writeScopes)
	return err
}

func TestPrintHistory_StreamsTheTextOfOneResponse(t *testing.T) {
	t.Parallel()
	for _, format := range []string{TableFormat, jsonFormat, yamlFormat} {
		for name, tc := range map[string]struct {
			rows        int
			token       string
			ignoresSkip bool
		}{
			"no row":                    {},
			"one page":                  {rows: 2},
			"three pages":               {rows: 5},
			"from a token":              {rows: 5, token: "1"},
			"an authority that counts":  {rows: 5, ignoresSkip: true},
			"from a token past the end": {rows: 5, token: "5"},
		} {
			t.Run(format+", "+name, func(t *testing.T) {
				pages := Pages{Token: tc.token}
				whole := &history{rows: tc.rows}
				list, err := ReadPages(t.Context(), pages, &pb.ListScopesRequest{}, whole.listScopes)
				require.NoError(t, err)
				require.NoError(t, whole.newApp(format).Print(list, func(g *show.Grid) { writeScopes(g, list) }))

				streamed := &history{rows: tc.rows, ignoresSkip: tc.ignoresSkip}
				require.NoError(t, streamed.printScopes(t, format, pages))
				require.Equal(t, whole.out.String(), streamed.out.String())
				require.Empty(t, streamed.messages.String())
			})
		}
	}
}

func TestPrintHistory_PrintsBeforeTheLastPageAndCountsNothing(t *testing.T) {
	t.Parallel()
	for _, format := range []string{TableFormat, jsonFormat, yamlFormat} {
		t.Run(format, func(t *testing.T) {
			h := &history{rows: 5}
			require.NoError(t, h.printScopes(t, format, Pages{}))
			require.Positive(t, h.printedAtLast)
			require.Zero(t, h.counts)
		})
	}
}

func TestPrintHistory_CountsOnceIfYAMLHasTheTotalFirst(t *testing.T) {
	t.Parallel()
	h := &history{rows: 5}
	_, err := PrintHistory(t.Context(), h.newApp(yamlFormat), Pages{}, &pb.ListWaitersRequest{}, h.listWaiters, nil)
	require.NoError(t, err)
	var got struct {
		Total   int
		Waiters []struct{}
	}
	require.NoError(t, yaml.Unmarshal(h.out.Bytes(), &got))
	require.Equal(t, 5, got.Total)
	require.Len(t, got.Waiters, 5)
	require.Equal(t, 1, h.counts)
}

func TestPrintHistory_MarksAFailedStream(t *testing.T) {
	t.Parallel()
	for _, format := range []string{TableFormat, jsonFormat, yamlFormat} {
		t.Run(format, func(t *testing.T) {
			h := &history{rows: 5, failsAt: 4}
			require.ErrorIs(t, h.printScopes(t, format, Pages{}), errAuthority)
			require.True(t, strings.HasSuffix(h.out.String(), incompleteNotice+"\n"))
			require.Contains(t, h.messages.String(), "failed after 4 rows")
			if format != TableFormat { // JSON is YAML too
				require.Error(t, yaml.Unmarshal(h.out.Bytes(), new(any)))
			}
		})
	}
}

func TestPrintHistory_SaysWhatALimitLeavesOut(t *testing.T) {
	t.Parallel()
	for want, h := range map[string]*history{
		"3 of 5": {rows: 5},
		"3 of 6": {rows: 6, ignoresSkip: true},
		"only 3": {rows: 5, countsSlowly: true},
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				require.NoError(t, h.printScopes(t, TableFormat, Pages{Limit: 3}))
				require.Equal(t, "forgeyard: "+want+"; --limit 0 prints all, and --page-token 3 the next ones\n", h.messages.String())
			})
		})
	}
}
