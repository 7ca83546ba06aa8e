// Package signed lets a guard verify a token without asking the authority. The authority signs
// each grant as a JSON Web Token with Ed25519, which travels as Fencing-Signature beside the
// plain token.
//
// The claims are iss (the authority), scope, slots, epoch (a decimal string), lease, node and
// exp. The header has alg EdDSA, typ fence+jwt and kid.
//
// # Keys
//
// The authority has a file of private keys in PEM. The first key signs, and all public keys are
// published as a JSON Web Key Set. To change the key (TestAKeyIsChangedWithoutARefusal):
//
//  1. Append the new key to the file.
//  2. Move it to the top when every service has read the key set.
//  3. Remove the old key when its last token has expired.
//
// # Guarantees
//
//   - A token is refused when its signature is wrong, its key unknown, it has expired, or when it
//     is of another type or for another grant. Each case has an error of its own
//     (TestEachRefusalSaysWhy). EdDSA is the only accepted algorithm.
//   - A client that reaches a service without the sidecar can only show tokens that were granted
//     to a holder (TestOnlyASignedTokenReachesTheGuard).
//
// # Not guaranteed
//
//   - That the lease is still held. exp is the end of the statement, and an outdated token has a
//     valid signature too. The marks of the guard refuse it, so that both checks are needed.
//   - Protection against a client that can read the token of a holder.
package signed
