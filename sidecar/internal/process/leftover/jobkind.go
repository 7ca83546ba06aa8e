package leftover

// JobKind says what the leftovers of a job can break.
type JobKind string

const (
	// Deployment has a scope that deploys, and does not share it.
	Deployment JobKind = "deployment"
	// Test has only shared leases and devices. It deploys nothing, and a reset undoes its work.
	Test JobKind = "test"
	// OtherJob is neither of them.
	OtherJob JobKind = ""
)
