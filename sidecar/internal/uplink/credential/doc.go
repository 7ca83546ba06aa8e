// Package credential manages the identity of a node: its certificate, the private
// key, and the roots that verify the authority's certificate.
//
// Guarantees, each with the test that shows it:
//   - The key never leaves the node. One file of mode 0600 holds it with the
//     certificate and is replaced as a whole, so a crash leaves a working pair
//     (TestANodeEnrolsOnceAndItsKeyIsItsOwn).
//   - A certificate is renewed after a tenth of its life, with jitter. A short one, and one of
//     an identity token, is renewed after two thirds (TestRenew_LeavesMostOfALongLife,
//     TestACertificateRenewsItselfAtTwoThirds).
//   - A failed renewal is retried with backoff (TestARenewalThatFailsIsTriedAgainWithBackoff).
//   - A node that joined with an identity token renews by enrolling again, also after its
//     certificate has expired (TestANodeOfAnIdentityTokenRenewsByEnrolling).
//   - A new certificate is accepted only for the same key, node and tenants
//     (TestACertificateOfAnotherNodeIsNotTakenOver).
//   - New roots are accepted only if they trust the authority that sent them
//     (TestRootsThatWouldLockTheNodeOutAreNotTakenOver). A newer ca_file of the
//     operator is trusted too (TestANewerConfiguredCAFileCounts).
//   - An expired certificate is reported as the reason for a failed connection. A start
//     with a fresh join token replaces it (TestAnExpiredCertificateIsNamedAndReplaced).
//
// Certificates from the configuration are read again for every connection. This
// package does not renew them; the operator has to.
//
// Not guaranteed: that a certificate is valid by the clock of the authority. The
// authority checks that.
package credential
