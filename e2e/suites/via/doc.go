// Package via tests `forgeyard run --via` with a real sshd. Each job has a network of its own, from which it reaches
// only that sshd. The Windows program runs under Wine. The simulator has the interleavings.
package via
