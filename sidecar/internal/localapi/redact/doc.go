// Package redact keeps hold keys out of a status that an operator reads, and may paste into a ticket.
//
// Guarantees: on a terminal, or with --hold-keys=false, no key is printed, neither by itself nor in
// a base URL (TestStatusHidesKeysOnATerminalAndOnRequest of the command).
//
// Not guaranteed: that a pipe or a file gets no keys by default. Scripts find their holds by them.
package redact
