// Package storetest is the conformance suite for implementations of store.Store. Every
// implementation runs the same cases and reports the same list. There is one file for each
// concept.
//
// A store provides a Harness: how to open it, and how to see that one of its transactions
// waits for another. If two stores differ, one of them has a defect.
//
// A store in another module can run the suite too (docs/internals/stores.md).
// The suite requires every stored field of its own release.
package storetest
