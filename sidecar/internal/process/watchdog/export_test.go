package watchdog

// InFreezer is for the tests.
func InFreezer(groups string, initial bool) bool { return inFreezer(groups, initial) }
