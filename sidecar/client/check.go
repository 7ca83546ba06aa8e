package client

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
)

// CheckFor names the job for which a request with ToReconcile checks its scope. s and job are the arguments
// of that job's Acquire. The scope is granted only if its policy has `check: allowed`, no former holder may still
// act, and nothing but such blocks keeps the job from its scopes. With Wait, the request waits for the obstacles
// that the job would wait for. A sidecar or an authority of 0.3 refuses it as ownership.UpgradeNeeded.
func CheckFor(s scope.Scope, job ...Option) Option {
	return func(o *options) {
		checked := options{request: &pb.HoldRequest{Scope: s.String(), Confined: o.request.GetConfined()}}
		for _, opt := range job {
			opt(&checked)
		}
		o.request.CheckFor = checked.request
	}
}
