// Package auditaction declares the actions of the audit log, for the rules that write its lines and for the
// stores and views that read them. The actions of sites and domains have a type of their own, domain.Action.
// The action of a force release is the end reason of its lease.
//
// No text may change. Stored lines, their chain of hashes, and the filters and webhooks of users depend on them.
//
// To test it:
//
//	go test ./shared/lease ./shared/idempotency ./authority/...
package auditaction
