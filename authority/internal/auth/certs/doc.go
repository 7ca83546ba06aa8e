// Package certs reads the certificates of the authority. It issues those of nodes with the node CA, and
// watches the expiry of the two that only an operator renews: the server's and the CA's.
//
// Not guaranteed: that a file is read again. A replica uses a new certificate after its restart.
//
// To test it:
//
//	go test ./authority/internal/auth/certs ./authority
package certs
