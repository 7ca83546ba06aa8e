//go:build !linux

package via

import (
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// Only Linux shows the sockets of other processes in /proc.

type leftoverRules struct{}

func readLeftoverRules(leftover.JobKind) leftoverRules { return leftoverRules{} }

func (g *group) isStarting(leftoverRules, time.Duration) bool { return false }

func (g *group) findUnfinishedWork(leftoverRules, []string) string { return "" }
