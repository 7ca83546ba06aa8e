package localapi

import (
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// parseCheckedJob reads check_for. It returns nil if that is absent.
func parseCheckedJob(check *pb.HoldRequest) (*node.Request, error) {
	r := check.GetCheckFor()
	if r == nil {
		return nil, nil
	}
	if check.GetPurpose() != string(lease.Reconcile) {
		return nil, &inputError{"purpose", check.GetPurpose(), "must be reconcile, because check_for is given"}
	}
	if r.GetCheckFor() != nil || len(r.GetAny()) > 0 {
		return nil, &inputError{"check_for", "", "must name its scopes, and have no check_for of its own"}
	}
	job, err := parseJobRequest(r)
	if err != nil {
		return nil, fmt.Errorf("check_for: %w", err)
	}
	return job, nil
}

// parseJobRequest reads the fields by which the authority admits a request, and those that nest it.
func parseJobRequest(r *pb.HoldRequest) (*node.Request, error) {
	if err := checkTextLengths(r); err != nil {
		return nil, err
	}
	scopes, err := parseScopes(r)
	if err != nil {
		return nil, err
	}
	options, err := parseOptions(r)
	if err != nil {
		return nil, err
	}
	job := &node.Request{Ask: scopes[0], More: scopes[1:], Purpose: lease.Purpose(r.GetPurpose()), Wait: r.GetWait().AsDuration(), Manner: options}
	job.Job = ownership.Job(r.GetJob())
	if r.GetParent() == "" {
		return job, nil
	}
	if job.Parent, err = ownership.ParseKey(r.GetParent()); err != nil {
		return nil, &inputError{"parent", "", "must be the key of a hold"}
	}
	return job, nil
}
