// Package intercept issues the certificates with which the sidecar reads TLS connections
// of clients that have no setting for a base URL. It does so only for hosts that the
// configuration names.
//
// # Guarantees
//
//   - The CA is valid only for these hosts. A client that trusts it trusts it for no other
//     host, even if the key is stolen (TestTheCAIsGoodForItsHostsAlone).
//   - The key is in a private file and survives restarts. A new one is made when the hosts
//     change or the CA is about to expire (TestTheCAOutlivesARestart).
//   - Serial numbers are random, and each certificate has its own key.
//
// Not guaranteed: that a client trusts the CA. Connections of clients that pin certificates,
// or use client certificates, cannot be read.
package intercept
