// Package collector receives spans over OTLP/HTTP for tests, and prints a trace as a tree.
// Programs of users need not import this package.
//
// Guarantees: it keeps every span, and every byte that it has received.
package collector
