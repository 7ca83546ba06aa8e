// Package shards runs a controller with three replicas and 200 shards through faults, and measures its
// takeovers. The suite controllers runs it on Forgeyard, and `make bench-shards` also on etcd.
//
// The controller on Forgeyard is docs/examples/shards. Its policy is taken from the text of docs/guides/go.md.
//
// All figures come from the provider that the replicas write to. It accepts every write, and counts those
// whose token is lower than one that it has seen for the shard (TestProvider_CountsStaleWrites).
//
// Not guaranteed: that a fault hits the worst moment between two heartbeats.
package shards
