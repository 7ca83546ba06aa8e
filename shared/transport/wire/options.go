package wire

import (
	"encoding/hex"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// maxUnknownOptions bounds the bytes of the unknown options of a request, which are stored with a waiter.
const maxUnknownOptions = 1024

// ToRequestOptions returns nil if no option is set, because an older receiver refuses the message.
func ToRequestOptions(o lease.RequestOptions) *pb.RequestOptions {
	if o == (lease.RequestOptions{}) {
		return nil
	}
	m := &pb.RequestOptions{Shared: o.Shared, EndsWithJob: o.EndsWithJob, Fenced: o.Fenced, Leader: o.Leader}
	if unknown, err := hex.DecodeString(o.Unknown); err == nil {
		m.ProtoReflect().SetUnknown(unknown)
	}
	return m
}

// FromRequestOptions returns the zero value for nil. The request must have passed compat.Receive, so that
// its unknown options are ignorable. They are dropped if they are too long.
func FromRequestOptions(m *pb.RequestOptions) lease.RequestOptions {
	if m == nil {
		return lease.RequestOptions{}
	}
	o := lease.RequestOptions{Shared: m.GetShared(), EndsWithJob: m.GetEndsWithJob(), Fenced: m.GetFenced(), Leader: m.GetLeader()}
	if unknown := m.ProtoReflect().GetUnknown(); len(unknown) <= maxUnknownOptions {
		o.Unknown = hex.EncodeToString(unknown)
	}
	return o
}
