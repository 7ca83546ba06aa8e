// Package tunneltest provides connected pairs of tunnels over loopback TLS for tests.
// Programs of users need not import this package.
package tunneltest
