// Package identity identifies the peer of a TLS connection, and issues the certificates of
// nodes.
//
// A certificate names a node by URI SANs in the style of SPIFFE: exactly one
// spiffe://<trust-domain>/node/<name>, and one spiffe://<trust-domain>/tenant/<t> for each
// tenant whose scopes the node may hold. Nothing else identifies a node: a name in a request
// does not count (FC-06, I10).
//
// # Guarantees
//
//   - A certificate that names two nodes, no tenant, a malformed name or another trust domain
//     is refused.
//   - Private keys are written with mode 0600, whatever mode the file had before. The key and
//     the certificate of a node are replaced together
//     (TestAnIdentityIsOneFileThatIsReplacedAsAWhole).
//   - No certificate outlives the CA that signed it.
//   - A CA file may hold several certificates. While one CA follows another, both are trusted,
//     and the one with the configured key issues
//     (TestTheCAOfTheKeyIssuesAndAllOfTheFileAreTrusted).
//
// Not guaranteed: revocation before expiry. The authority knows which nodes are revoked.
package identity
