package memory

// Hook is called between the steps of every call of a Store, on the goroutine of the caller. It
// may suspend the call while other calls run. The call keeps its row locks meanwhile. An error
// fails the call as the Step describes. A panic rolls the call back.
type Hook func(Point) error

// Point says where a call is when the hook runs.
type Point struct {
	Call  string // the method of store.Store
	Step  Step
	Ready func() bool // with StepWait: reports whether the wait has ended
}

// Step is a place at which a Hook is called.
type Step string

// The steps. Every call passes StepBegin and StepAnswer. Only Transact and Enlist pass
// StepLocked and StepLoaded. They, SaveSites and ChangeRoster pass StepCommit.
const (
	// StepBegin comes before the call reaches the database. An error is store.ErrUnavailable.
	StepBegin Step = "begin"
	// StepWait says that another call has a lock that this one needs. If the hook returns while
	// Ready is false, that is the lock timeout: store.ErrConflict. Transact and Enlist try three
	// times. An error is store.ErrUnavailable.
	StepWait Step = "wait"
	// StepLocked comes after the scope locks and before the session locks. An error is
	// store.ErrUnavailable.
	StepLocked Step = "locked"
	// StepLoaded comes after the clock was read and before the rules decide. An error is
	// store.ErrUnavailable.
	StepLoaded Step = "loaded"
	// StepCommit comes before the commit. An error loses the commit: nothing is written, and the
	// caller gets store.ErrOutcomeUnknown.
	StepCommit Step = "commit"
	// StepAnswer comes after the commit, when the locks are released. An error loses the response:
	// store.ErrOutcomeUnknown for a write, store.ErrUnavailable for a read.
	StepAnswer Step = "answer"
)
