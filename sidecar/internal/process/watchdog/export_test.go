package watchdog

// InFreezer is for the tests.
func InFreezer(groups string, initial bool) bool { return isInV1Freezer(groups, initial) }

// CheckNoV1Freezer is for the tests.
func CheckNoV1Freezer(dir string) error { return checkNoV1Freezer(dir) }
