// Package certs reads the certificates of the authority. It issues those of nodes with the node CA, and
// watches the expiry of the two that only an operator renews: the server's and the CA's.
//
// A reload replaces the server's certificate, unless the new one is broken (TestReloadServer_KeepsThePresentPair).
//
// Not guaranteed: that the files of the CA are read again. A replica uses a new CA after its restart.
//
// To test it:
//
//	go test ./authority/internal/auth/certs ./authority
package certs
