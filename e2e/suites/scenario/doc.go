// Package scenario has tests on real processes with real input: git push
// and Terraform through the proxy, goose on a guarded database, processes that are
// killed or paused, packets that vanish.
//
// Each test takes its own cluster; both stores are used. The package has no
// code outside tests.
package scenario
