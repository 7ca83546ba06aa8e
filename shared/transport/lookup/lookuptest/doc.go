// Package lookuptest replaces the name servers of a test process with one in memory, which can be slow or silent.
//
// It sets net.DefaultResolver, so a test that uses it cannot be parallel. The hosts file still applies.
package lookuptest
