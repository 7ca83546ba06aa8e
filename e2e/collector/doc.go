// Package collector receives spans over OTLP/HTTP for tests, and prints a trace as a tree.
//
// Guarantees: it keeps every span, and every byte that it has received.
package collector
