// Command leader is a controller that writes to the provider plans. Start it twice: one replica
// leads, and the other waits as a standby. The Go guide explains it.
package main
