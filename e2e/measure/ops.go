package measure

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

// Metric returns the sum of the series that a program serves at its ops address under a name, and
// whose labels contain the given text.
func Metric(ctx context.Context, ops, name, label string) (sum float64, err error) {
	text, err := getFromOps(ctx, ops, "/metrics")
	if err != nil {
		return 0, err
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		last := strings.LastIndexByte(line, ' ')
		if found, labels, _ := strings.Cut(line[:max(last, 0)], "{"); found == name && strings.Contains(labels, label) {
			value, err := strconv.ParseFloat(line[last+1:], 64)
			if err != nil {
				return 0, fmt.Errorf("read %s of %s: %w", name, ops, err)
			}
			sum += value
		}
	}
	return sum, nil
}

// Profile writes a CPU profile of a program that has the key profiling set. It blocks for the whole
// seconds of length.
func Profile(ctx context.Context, ops string, length time.Duration, path string) error {
	profile, err := getFromOps(ctx, ops, fmt.Sprintf("/debug/pprof/profile?seconds=%d", length/time.Second))
	if err != nil {
		return err
	}
	return os.WriteFile(path, profile, 0o644)
}

// LiveMemory collects the garbage of a program that has the key profiling set. It returns the bytes of
// heap and stacks that remain, and the profile of that heap.
func LiveMemory(ctx context.Context, ops string) (bytes float64, profile []byte, err error) {
	for range 3 { // pools are emptied in two collections, and each one halves a stack that is too large
		profile, err = getFromOps(ctx, ops, "/debug/pprof/heap?gc=1")
		if err != nil {
			return 0, nil, err
		}
	}
	heap, err := Metric(ctx, ops, "go_memstats_heap_alloc_bytes", "")
	if err != nil {
		return 0, nil, err
	}
	stacks, err := Metric(ctx, ops, "go_memstats_stack_inuse_bytes", "")
	return heap + stacks, profile, err
}

func getFromOps(ctx context.Context, ops, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+ops+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", req.URL, resp.Status, body)
	}
	return body, err
}
