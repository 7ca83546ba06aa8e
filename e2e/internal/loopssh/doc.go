// Package loopssh sets up OpenSSH on loopback, without the keys or the configuration of the machine.
package loopssh
