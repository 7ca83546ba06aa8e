package mutants_test

// statusGuards plant one change in the status function. Each view has to show it.
func statusGuards() (all []mutant) {
	for _, view := range []string{"explain", "runner", "scopes", "devices", "doctor", "first-page", "waiting-page", "scope-page"} {
		all = append(all, mutant{
			guard: "the view " + view + " prints the common status",
			file:  "authority/internal/coordinator/operator/scopestatus.go",
			old:   "return StatusFrozen, freeze.String()",
			new:   "return StatusDrained, freeze.String()",
			tests: "./authority/internal/dashboard -run=TestStatus_EachViewPrintsIt/" + view,
		})
	}
	return all
}
