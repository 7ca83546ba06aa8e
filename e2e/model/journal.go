package model

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// journal has the lease of each call without an outcome. A call that is cut stays in it for good.
type journal []node.LeaseRef

func (j *journal) begin(l node.LeaseRef) { *j = append(*j, l) }

func (j *journal) settle(l node.LeaseRef) {
	i := slices.Index(*j, l)
	*j = slices.Delete(*j, i, i+1)
}

func (j *journal) count(c node.Count) node.Counted {
	answer := node.Counted{Of: c}
	for _, l := range *j {
		if l.Lease == c.Lease {
			answer.Unknown++
		}
	}
	return answer
}

func (j *journal) epochs() (all []epoch.Epoch) {
	for _, l := range *j {
		all = append(all, epoch.Epoch(l.Epoch))
	}
	return all
}
