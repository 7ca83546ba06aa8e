package client

import (
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/plaintext"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// OtherSiteError is returned for a scope or an idempotency key that belongs to another site than
// that of the sidecar. Nothing was done. Ask the sidecar of that site. It is also a *RefusedError.
type OtherSiteError struct {
	Site    string // its name
	Refusal *RefusedError
}

// Error implements error.
func (e *OtherSiteError) Error() string { return plaintext.Visible(e.Refusal.Detail) }

// Unwrap implements errors.
func (e *OtherSiteError) Unwrap() error { return e.Refusal }

// withSite returns the refusal, as an *OtherSiteError if it has come with the name of a site.
func (e *RefusedError) withSite(site string) error {
	if site == "" {
		return e
	}
	e.Reason = string(ownership.OtherSite)
	return &OtherSiteError{Site: site, Refusal: e}
}

// siteFromStatus returns the site to which a status sends the caller, or nothing.
func siteFromStatus(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if e, ok := detail.(*pb.HoldEvent); ok {
			return e.GetSite()
		}
	}
	return ""
}

// Waited says for how long the job has waited at another site. That time counts for its queue position.
// In mode latest, the request replaces none that is newer.
func Waited(d time.Duration) Option {
	return func(o *options) {
		if d > 0 {
			o.request.Waited = durationpb.New(d)
		}
	}
}
