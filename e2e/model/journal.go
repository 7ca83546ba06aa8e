package model

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// journal has the lease of each call without an outcome. A call that is cut stays in it for good.
type journal []node.LeaseRef

func (j *journal) beginCall(l node.LeaseRef) { *j = append(*j, l) }

func (j *journal) settleCall(l node.LeaseRef) {
	i := slices.Index(*j, l)
	*j = slices.Delete(*j, i, i+1)
}

func (j *journal) countUnknown(c node.Count) node.Counted {
	answer := node.Counted{Of: c}
	for _, l := range *j {
		if l.Lease == c.Lease {
			answer.Unknown++
		}
	}
	return answer
}

func (j *journal) listEpochs() (all []epoch.Epoch) {
	for _, l := range *j {
		all = append(all, epoch.Epoch(l.Epoch))
	}
	return all
}
