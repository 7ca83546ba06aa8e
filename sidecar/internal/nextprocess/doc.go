// Package nextprocess is how a sidecar that stops tells new jobs to wait for its next process.
//
// While it still serves, it sends them an event with [Cause]. Between the two processes nothing listens, so it
// leaves a mark on its socket: a modification time in the future. The next process replaces the socket, and so
// the mark. A sidecar that is killed leaves none. The Python client reads both in the same way.
package nextprocess
