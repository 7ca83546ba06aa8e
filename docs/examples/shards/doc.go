// Command shards is a controller with three replicas and 200 shards. The Go guide explains it,
// and has the policy and the table that it needs.
package main
