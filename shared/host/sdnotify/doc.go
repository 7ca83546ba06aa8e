// Package sdnotify sends the messages of sd_notify(3) to systemd, and recognises the commands of a unit.
//
// Guarantees: without NOTIFY_SOCKET, nothing is sent and nothing fails. The variable may name a
// path, or an abstract socket with a leading @ (TestReadyReachesTheServiceManager).
//
// Not guaranteed: that systemd accepts a message. It does not respond.
package sdnotify
