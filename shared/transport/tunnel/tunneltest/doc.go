// Package tunneltest provides connected pairs of tunnels over loopback TLS for tests.
package tunneltest
