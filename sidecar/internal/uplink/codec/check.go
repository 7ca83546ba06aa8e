package codec

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// toCheckedJob converts the request of the job for which a check runs. job may be nil.
func toCheckedJob(job *node.Request) *pb.Acquire {
	if job == nil {
		return nil
	}
	c := node.AcquireCommand{LeaseRequests: []node.LeaseRequest{{ScopeRequest: job.ScopeRequest}}, Purpose: job.Purpose, Wait: job.Wait, BasicOptions: job.BasicOptions}
	for _, a := range job.More {
		c.LeaseRequests = append(c.LeaseRequests, node.LeaseRequest{ScopeRequest: a})
	}
	return toAcquire(c)
}
