// Package setup writes the files of a new sidecar: configuration, CA certificate and join token.
//
// Guarantees: Write overwrites no configuration but the unchanged one of the package, and no CA
// certificate (TestInitOverwritesNothingOfTheOperator). The configuration comes last, so a call that
// was killed can be repeated. Other users cannot read the token.
//
// Not guaranteed: that the authority accepts the token. The first start shows that.
package setup
