package story

import "time"

// Who takes part, and what they do when nothing goes wrong.
type (
	// Authority starts an authority with a database of its own and a person on call.
	Authority struct {
		Name     string
		Replicas int           // at least one
		MaxTTL   time.Duration // zero: 15s
		Sweep    time.Duration // zero: 1s
		Pace     time.Duration // each step of a transaction takes up to this long
		OnCall   time.Duration // between the person's visits to closed scopes; zero: 30s
		Hasty    bool          // the person first tries to reopen a scope without checking its effects
		Site     bool          // it has its name as site.name, and can Join
		Old      int           // so many replicas are of an older release: they admit nobody, and recover from no failover
		Lossless bool          // store.failover declares that no failover loses a commit
		Strict   bool          // it has no valid scopes, which would allow each device name outside the inventory
		// The quotas of the tenant; zero: none.
		MaxLeases, MaxWaiting int
	}
	// Scope changes the policy that a scope has by its kind, at every authority. Devices have a reset
	// hook on every node, and so has test-account:hooked.
	Scope struct {
		Name             string // kind:name
		Capacity         int
		MaxHold          time.Duration
		WaitTimeout      time.Duration
		SupersedeTimeout time.Duration
		PassFor          time.Duration // needs MaxHold
		Delegate         time.Duration
		Hard             bool // reservations
		Cleanup          bool // a superseded job may still call
		Reconcile        bool // after an unclean end, whatever its kind
		Check            bool // the check of a job may reopen it
		ReopenAfter      time.Duration
		Interruptions    bool   // ReopenAfter covers them
		Connections      bool   // it states reopen_covers: connections. Not with Interruptions
		Operators        bool   // only they may reopen it
		Model            string // puts a device into the inventory, with this value of the label model
	}
	// Node starts a machine with a sidecar.
	Node struct {
		Name      string
		Authority string        // empty: the first
		TTL       time.Duration // zero: 15s
		FetchCost time.Duration
		Claims    bool          // as with the first release: it claims every grant, and finds those of a queue in its set
		NoResults bool          // as with an authority of an earlier release: the results of its leases are refused
		Jitter    time.Duration // each message and each write takes up to this much longer
		Grace     time.Duration // session.grace; its jobs with a command pause that
		OneJob    bool          // its sidecar says that it ends with its job
		Confines  bool          // all its jobs are confined
		Fences    bool          // all its jobs are fenced, which does not prove that one has sent nothing
		NoHook    bool          // it has no reset hook for devices, as a laptop
		Heals     bool          // its reset hook is retried, and may check an idle device
		HidesHook bool          // as with a sidecar or an authority of 0.3: its reset hook is not declared
		Guest     bool          // it is a virtual machine whose hardware clock is a witness

		OlderCommand bool // its `forgeyard` is of 0.9, and reports a bypass only with its release
	}
	// Run starts a job that acquires scopes, calls a provider under them, and releases them. With
	// Key it has no scopes, and executes one request for the time Each, as `forgeyard once` does.
	Run struct {
		Job         string
		On          string // a node
		Scopes      []string
		Any         []string // instead of Scopes: the model of each device, which the authority chooses
		Units       int      // of the first scope
		Shared      bool     // it holds its scope beside other such jobs
		Wait        time.Duration
		Patient     bool
		Priority    int
		Supersede   bool
		Latest      bool          // it replaces the jobs that wait
		Reservation string        // for the first scope
		Idles       time.Duration // it does nothing for this long, before its bypass and its calls
		Bypasses    bool          // with Command, on a node that Confines: it uses Docker before its calls, and then rests
		Calls       int           // one after another
		Each        time.Duration // that a call takes
		Short       bool          // its requests leave at once, and Each is the wait for the response
		Raw         bool          // its calls are raw connections, which have no idempotency key
		Rest        time.Duration // after each call
		Gated       bool          // it asks for the grace, as a leader or a library does. Acquire and Command always ask
		KeepsAlive  bool          // it sends keep-alives, as a library does. Not with Bound
		Controller  bool          // it names the kind controller, as a leader does
		NeedsFree   bool          // with KeepsAlive: its silence ends a hold only under the policy free, as in Python
		Impatient   bool          // it gives up its release if no sidecar runs
		Early       bool          // it releases while its last call runs
		Settles     bool          // it asks its sidecar to settle before it releases
		Stubborn    bool          // it ignores that it is superseded
		Command     bool          // it runs a command that no proxy sees, as `forgeyard run` does
		Unkillable  bool          // it does not say which processes are that command, as an earlier release
		Outlives    time.Duration // a process of that command lives on for this long after its kill, and with Early after the release
		TidiesFor   time.Duration // that command takes to end after TERM, when its lease is ended early; zero: it is killed at once
		Via         bool          // that command runs on another machine, as with `forgeyard run --via`
		CutOff      bool          // with Via: its ssh ends just when the command is to be told to end
		Relayed     bool          // with Command: it reaches its sidecar through a relay, so no search finds that command
		Bound       bool          // its hold is bound to its process, not to a stream
		Acquire     time.Duration // it holds as `forgeyard acquire` does, for at most this long; jobs inside it are its steps
		EndsWithJob bool          // with Acquire: it says so, and its sidecar ends the hold some time after its death
		JobPID      bool          // with Acquire: its step runs until its sidecar stops it, and takes TidiesFor after TERM
		Process     string        // that it is a thread of, with other jobs. With Acquire: the one of its --pid
		Root        string        // with Acquire: the id of its CI job, or session-N outside CI; empty: it is a CI job of its own
		Keyless     bool          // it lacks the variables of an acquire, and has only the lineage and the id of its job
		Inside      string        // a job on the same node whose leases it shares
		Unrelated   bool          // only its process ties it to that job: it has neither its key nor its lineage, as in Python
		JobDevices  bool          // it uses the devices of that job, as a pytest fixture does
		Awaited     bool          // that job starts it when it works, and waits for its end
		After       string        // a job that hands its scope on to this one
		Pipeline    string        // its lineage, which other jobs share
		KeepFor     time.Duration
		KeepsFailed bool // with KeepFor: it keeps its scopes also if it Fails
		IfKept      bool
		Needs       string        // a job that has to end before this one starts
		Pause       time.Duration // between the two
		Loop        int           // so many copies of it run before it, one after another, each without Rest and followed by Pause
		Ordinal     int
		Rollback    bool
		Override    bool   // freezes do not apply
		Resets      bool   // it is no job: its sidecar acquires the device to run the reset hook
		Fails       bool   // it ends without success
		Check       bool   // it checks its scopes if they are blocked, as `forgeyard run --check` does
		Finds       bool   // that check names killed commands as succeeded
		Key         string // an idempotency key
	}
	// Reserve reserves one unit of a scope for a job.
	Reserve struct {
		Name  string
		Scope string
		Job   string
		In    time.Duration // until it starts
		For   time.Duration
	}
	// Dump copies the database, for a later Restore.
	Dump struct{ Authority string }
	// Fill runs short jobs on a scope until the history has this many grants and calls.
	Fill struct {
		Scope  string
		Grants int
		Calls  int
	}
	// Expect fails the story unless a job is waiting, working, done, refused, lost or killed.
	Expect struct {
		Job string
		Is  string
	}
)
