// Package defaultpath has the default paths at which the programs of one machine find each other when
// nobody names one: the socket of the sidecar, the file that says how to reach the authority, and
// the directory of the dev authority.
//
// Guarantees: every program and the Go library find the same sidecar
// (TestSocketIsTheFirstPlaceThatIsThere), with XDG_RUNTIME_DIR and without
// (TestWhatIsPublishedIsFoundFromEveryTerminal); a sidecar that is published never
// replaces the socket of another one (TestPublishLeavesWhatBelongsToAnother); beside a team, a dev
// authority and its sidecar are used only by name (TestPlaces_ChooseOneInstallation).
//
// Not guaranteed: that something listens at a path. A socket stays behind when its
// sidecar is killed.
package defaultpath
