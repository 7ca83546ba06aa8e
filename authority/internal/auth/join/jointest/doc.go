// Package jointest is an issuer of identity tokens for tests.
package jointest
