package archtest

// Rule is one property of the tree.
type Rule struct {
	Name  string
	Why   string
	Check func(*Tree) []string // one text for each place that breaks it
}

func Rules() []Rule {
	return []Rule{
		{"layers", "shared is what both sides agree on; authority and sidecar meet on the wire only", checkLayerImports},
		{"shared-groups", "the groups of shared are layers; a drawer of folders would hide the architecture", checkSharedGroups},
		{"command", "the sidecar and its client must not depend on how a command parses and prints", checkCommandImports},
		{"depth", "nobody finds a package at the end of a long path", checkPackageDepth},
		{"drivers", "one package knows each driver, so that it can be replaced there", checkDriverImports},
		{"generated", "wire types stay in the API packages; what is inside speaks the domain", checkProtoImports},
		{"apis", "an API package translates; what it reads and writes it asks the use cases for", checkAPIImportsNoStore},
		{"harnesses", "what exists for tests must not reach a binary", checkNoHarnessInProductCode},
		{"pure-imports", "pure rules can be tested, searched and read without a system around them", checkPureImports},
		{"pure-calls", "a rule that reads a clock or starts a goroutine has more inputs than its arguments", checkPureCalls},
		{"clock", "a clock that is injected half is not injected", checkClockIsInjected},
		{"sleep", "a test that sleeps is slow when it passes and wrong when the machine is", checkNoSleepInTests},
		{"init", "what runs before main cannot be passed its dependencies", checkNoInitFuncs},
		{"state", "package variables that change are shared by everybody who did not ask", checkNoMutableGlobals},
		{"names", "a package is named for what it holds", checkPackageNames},
		{"prose", "a text for users changes; a decision reads a typed field, and only a legacy.go parses the texts of older releases", checkNoProseMatching},
		{"docs", "each package says what it guarantees", checkPackageDocs},
		{"test-commands", "`go test` of such a package prints ok, and has run little of it", checkTestCommands},
		{"citations", "a comment that cites a rule sends its reader there", checkCitations},
		{"heads", "a reader takes the head of an if for its condition, and misses a step that stands there", checkNoStepInHeads},
		{"releases", "code for an old release can be deleted only if it says which release it is for", checkOldReleasesAreNamed},
		{"size", "the tail of long files and functions is where nobody reads", checkFileAndFunctionSizes},
	}
}
