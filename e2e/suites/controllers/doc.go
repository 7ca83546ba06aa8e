// Package controllers runs the controllers of the Go guide as printed: one with a leader and a standby, and one
// with three replicas, 200 shards and the installed times. Package shards has the faults of the second.
// It also runs the Node.js leader of the HTTP guide.
package controllers
