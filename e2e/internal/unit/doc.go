// Package unit starts a service with the user and the groups that systemd takes from its unit in deploy/systemd.
// Each test that starts a sidecar for an ordinary user does so here, so that it meets what users get. Only a sidecar
// that a user or a job starts by itself, as `forgeyard dev` does, has the groups of its parent.
//
// It does not play the sandbox of the unit. The suite packages has that, under real systemd.
package unit
