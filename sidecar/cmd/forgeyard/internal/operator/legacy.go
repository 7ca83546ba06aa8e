package operator

import (
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// formatCommandLine joins a task and its command. Caller 0.6: its scripts find that line in lower case.
func formatCommandLine(v *pb.Verdict) string {
	return strings.ToLower(v.GetTask()) + " " + v.GetCommand()
}
