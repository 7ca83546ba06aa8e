// Package input checks the fields of requests to the authority.
//
// Guarantees: a refusal is an *Error that names the field, the value and what is allowed.
// Every store can hold a text that has passed.
//
// Not guaranteed: that the caller has the right to name the value.
//
// To test it:
//
//	go test ./authority/internal/coordinator ./authority/internal/rpc
package input
