// Package access decides what a caller may do. People have bearer tokens with roles and
// tenants; nodes have the tenants of their certificate.
//
// Guarantees: only the SHA-256 of a token is stored. Every right is a role of its own, and
// the right to administer contains all others (FC-86). A tenant that a caller cannot see
// looks like one that does not exist (I10). A node is told which tenants it may use,
// because they are its own.
//
// Not promised: revocation of a token before the configuration is read again.
package access
