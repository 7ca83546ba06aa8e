// Package setup writes the files of a new sidecar: configuration, CA certificate and join token. It can
// also fetch the CA from the authority, and enrol the node before anything is written.
//
// Guarantees:
//   - Write overwrites no CA certificate, and no configuration that somebody has edited
//     (TestInitOverwritesNothingOfTheOperator, TestWrite_ReplacesOnlyAnUneditedConfiguration).
//   - The configuration comes last, so a call that was killed can be repeated.
//   - Other users cannot read the token.
//   - FetchCA accepts a CA only if it has the fingerprint, and verifies the server for its name
//     (TestFetchCA_RejectsAServerThatTheCADoesNotVerify).
//
// Not guaranteed by Write: that the authority accepts the token. Enrol or the first start shows that.
package setup
