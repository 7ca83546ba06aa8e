package sitemodel

// Config is one search.
type Config struct {
	Sites   int // 2 or 3
	Domains int // 1: only *; 2: users may also make acme/*; 3: and acme/environment:* inside that
	Begin   Begin
	Budget  Budget
	Marker  Marker

	SlowHolders bool // those of every site act for two ticks, not only those of east
	// FalseWord: users take over from a site that runs. Only the order of epochs is judged, and healing.
	FalseWord bool
	// ClocksStill: no wall clock moves. The order of epochs is not judged, unless Order is set.
	ClocksStill, Order bool
	// Histories: sites compare them, as they always do with a snapshot. Otherwise no message has one,
	// as with a previous version, and no site waits after its start.
	Histories bool

	OnlyEastRestored bool
}

// Begin is how the sites stand before the first move. East owns *.
type Begin uint8

// The beginnings.
const (
	Standby Begin = iota // west is the standby of *
	Alone                // * has no standby
	Crossed              // as Standby, and west owns acme/* with east as its standby
	Joining              // east has added west, which has not joined yet
)

// Marker says what is left of the restore marker of the domains at a restore.
type Marker uint8

// The kinds.
const (
	KeptOrLost Marker = iota // both are tried
	Kept
	Lost
	Outdated  // it is as old as the backup
	Unnoticed // and nothing else shows the restore
	// Snapshot is Unnoticed, but another site has heard of a later change, and responds in time.
	Snapshot
	// SnapshotCutOff: no site need have heard of one, or respond. Then two sites may grant. But no owner
	// may yield, and when the sites have talked, the owner must have the highest epochs.
	SnapshotCutOff
)

// Budget is how often each thing may happen. Time, the work of replicas and holders, and questions that are
// answered at once have no bound.
type Budget struct {
	Stops, Restores uint8
	TakeOvers       uint8
	Destroyed       uint8 // take-overs from a site that never starts again
	Handovers       uint8
	Cancels         uint8 // of handovers
	Standbys        uint8 // are named or let go
	Messages        uint8 // questions which, like their answers, are lost or arrive late
	Repeats         uint8 // a letter arrives once more
	Files           uint8 // messages that ask anew for every domain of the other site
}
