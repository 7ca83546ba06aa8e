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
		"other output":         {"the plan succeeded\nsucceeded: 1\n", "failed failed"},
		"no last newline":      {"succeeded E2", "failed succeeded"},
		"CRLF and spaces":      {" succeeded  E1\r\n", "succeeded failed"},
		"long output":          {"succeeded E1\n" + strings.Repeat("x", 3*maxCheckOutput), "succeeded failed"},
		"a trace of the shell": {"+ echo succeeded E1\nsucceeded E1\n", "succeeded failed"},
		"a resolved effect":    {"succeeded E3\n", "failed failed"},
		"nothing is in doubt":  {"succeeded E1\nsucceeded E2\nsucceeded in 3s\n", "succeeded succeeded"},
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
