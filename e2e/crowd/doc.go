// Package crowd plays thousands of nodes in one process. Each has a certificate, a connection and a
// session of its own, and speaks the real protocol. It has no disk, gate or proxy, so the load falls
// on the authority.
package crowd
