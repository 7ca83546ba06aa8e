//go:build linux

package run

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
)

func TestTheOutputOfACheckDecidesOutcomes(t *testing.T) {
	evidence := &pb.Evidence{Effects: []*pb.ReportedEffect{
		{Effect: &pb.Effect{Id: "E1", State: string(effect.Unknown)}},
		{Effect: &pb.Effect{Id: "E2", State: string(effect.Unknown)}},
		{Effect: &pb.Effect{Id: "E3", State: string(effect.Succeeded)}},
	}}
	const ambiguous = ""
	for name, tc := range map[string]struct{ printed, want string }{
		"other output":         {"the plan succeeded\nsucceeded: 1\n", "unknown unknown"},
		"no last newline":      {"succeeded E2", "unknown succeeded"},
		"CRLF and spaces":      {" succeeded  E1\r\n", "succeeded unknown"},
		"long output":          {"succeeded E1\n" + strings.Repeat("x", 3*maxCheckOutput), "succeeded unknown"},
		"a trace of the shell": {"+ echo succeeded E1\nsucceeded E1\n", "succeeded unknown"},
		"a resolved effect":    {"succeeded E3\n", "unknown unknown"},
		"nothing is in doubt":  {"succeeded E1\nsucceeded E2\nsucceeded in 3s\n", "succeeded succeeded"},
		"a named failure":      {"failed E1\nthe plan failed\n", "failed unknown"},
		"an unclear failure":   {"not failed E1\nfailed E2 maybe\n", "unknown unknown"},
		"a quoted id":          {"succeeded \"E1\"\n", ambiguous},
		"an empty id":          {"succeeded \n", ambiguous},
		"an unknown id":        {"succeeded E9\n", ambiguous},
		"text after the id":    {"succeeded E1 ok\n", ambiguous},
		"text before the line": {"{}succeeded E1\n", ambiguous},
	} {
		t.Run(name, func(t *testing.T) {
			output := newCheckOutput(evidence)
			for part := range slices.Chunk([]byte(tc.printed), 7) {
				_, err := output.Write(part)
				require.NoError(t, err)
			}
			found, err := output.decideOutcomes()
			if tc.want == ambiguous {
				require.ErrorContains(t, err, "print `succeeded E1` on a line of its own")
				return
			}
			require.NoError(t, err)
			require.Len(t, found, 2)
			require.EqualValues(t, tc.want, found[0].Outcome+" "+found[1].Outcome)
		})
	}
}

func TestDecideOutcomes_RejectsBothOutcomesOfOneEffect(t *testing.T) {
	output := newCheckOutput(&pb.Evidence{Effects: []*pb.ReportedEffect{{Effect: &pb.Effect{Id: "E1", State: string(effect.Unknown)}}}})
	_, err := output.Write([]byte("failed E1\nsucceeded E1\n"))
	require.NoError(t, err)
	_, err = output.decideOutcomes()
	require.ErrorContains(t, err, "print only one of them")
}
