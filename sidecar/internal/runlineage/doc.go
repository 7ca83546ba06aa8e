// Package runlineage makes and recognises the lineage that `forgeyard run` and `acquire` invent if the user names
// none. The form is the same in every release, so a sidecar also recognises that of an older command.
//
// To test it:
//
//	go test ./sidecar/internal/runlineage
package runlineage
