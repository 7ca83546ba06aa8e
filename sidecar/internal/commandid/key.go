package commandid

// Key is the same for a request and all its retries.
type Key struct {
	UID uint32
	ID  string
}
