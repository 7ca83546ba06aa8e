package gate

// Peer 0.1: it sends no deadline.

// An older sidecar sends no deadline.

// A journal of 0.2 has no deadline.

// Peer 0.3: it sends no deadline.

// Data 0.1: a journal of 0.1 has no deadline.

// Data 0.1: an older client
// sends no deadline.

// The older lease of the two waits for a share of 0.25 s.

// A journal of 0.10 has no deadline.
