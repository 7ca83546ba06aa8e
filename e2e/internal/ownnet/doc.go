// Package ownnet runs a test in a network and mount namespace of its own.
package ownnet
