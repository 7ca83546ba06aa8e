// Package offline is `forgeyard offline`, with which a job takes its device out of service.
//
// To test it:
//
//	make e2e PKG=./e2e/suites/devices
package offline
