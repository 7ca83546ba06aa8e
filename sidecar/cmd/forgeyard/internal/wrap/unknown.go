package wrap

import "fmt"

// DescribeUnknownOutcomes is the last line of a job whose sidecar has not reported a block. The scope can
// still be blocked: the sidecar may be older, or may have had no response to the release.
func DescribeUnknownOutcomes(scopes string, count int) string {
	return fmt.Sprintf("%s: unknown outcomes: %d. Check at the provider whether these writes were applied", scopes, count)
}
