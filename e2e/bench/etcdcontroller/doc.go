// Command etcdcontroller is the controller of docs/examples/shards on etcd's package concurrency.
//
// A replica has one session, and a Mutex for each shard. It writes only while it knows of no end of its
// session, and sends the revision of its lock as the token. A Mutex cannot be taken from its holder, so no
// replica is preferred.
package main
