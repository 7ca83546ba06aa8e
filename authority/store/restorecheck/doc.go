// Package restorecheck decides what the registration of a replica means for a database that several
// replicas share: whether data was lost, and whether the generation rises (DESIGN 5.8). It is pure.
// The stores postgres and memory load its input and write its result, so a simulation runs the
// rules of Postgres. The tests of both stores about restored databases test it too.
//
// CheckAuthority is the rule by which every store, also the embedded one, is refused if it is empty or
// another authority's (TestAnEmptyStoreIsRefusedUntilRecoverAdoptsIt in package authority).
//
// To test it:
//
//	go test ./authority/store/...
package restorecheck
