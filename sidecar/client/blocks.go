package client

import (
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// Blocks returns a message for users about each scope that Release has left blocked: the cause, and what
// to do next. A sidecar of 0.3 reports none.
func (h *Hold) Blocks() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.blocks)
}

func (h *Hold) recordBlock(last *pb.HoldEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	notice := last.GetBlockNotice()
	if notice != "" && !slices.Contains(h.blocks, notice) {
		h.blocks = append(h.blocks, notice)
	}
}
