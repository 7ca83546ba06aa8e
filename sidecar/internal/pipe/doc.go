// Package pipe connects two parts of one process without a socket. The test kit of the Go client
// runs the servers of a sidecar over it, because virtual time cannot pass while a socket is read.
//
// Guarantee: no other process can be at the end of a Conn. A server therefore takes its own process
// for the caller, and does not ask the kernel.
//
// Not guaranteed: a buffer, or that one direction can be closed alone.
//
// To test it:
//
//	go test ./sidecar/client/clienttest
package pipe
