// Package device has what the authority and sidecars both know of a request for any device: the labels
// that describe devices, the selectors for them, and the scope in whose queue such a request waits.
//
// A device is an ordinary scope with labels. The authority chooses it, and the lease rules do not change.
package device
