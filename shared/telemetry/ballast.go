package telemetry

import "os"

// NewGCBallast returns memory that makes the garbage collector run less often on a small heap, for as long
// as it is kept. Nothing writes to it, so the kernel gives it no pages. There is none if the operator
// has tuned the collector.
func NewGCBallast(bytes int) []byte {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return nil
	}
	return make([]byte, bytes)
}
