package client

import pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"

// WithRequestOptions sets options as the client of a later release does.
func WithRequestOptions(m *pb.RequestOptions) Option {
	return func(o *options) { o.request.Options = m }
}
