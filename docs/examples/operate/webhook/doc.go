// Package webhook shows how a receiver verifies the signature of a message from the authority.
// It belongs to docs/operate/notifications.md, and is meant to be copied.
package webhook
