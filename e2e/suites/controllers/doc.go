// Package controllers runs the controller of the Go guide as printed, with three replicas, 200 shards and the
// installed times. Package shards has the faults.
package controllers
