package watchdog

// InFreezer is for the tests.
func InFreezer(groups string, initial bool) bool { return isInV1Freezer(groups, initial) }
