package shell

// IsOutputRead is always true, because Windows has no SIGPIPE.
func IsOutputRead() bool { return true }
