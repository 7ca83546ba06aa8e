package decide

// WithoutIndexes returns a Decider that gives each rule all leases of its scope.
func (d Decider) WithoutIndexes() Decider {
	d.readsAllHolders = true
	return d
}

// WithoutFollowUps leaves out what only an index can ask for.
func (o Outcome) WithoutFollowUps() Outcome {
	o.Again = nil
	o.wholeQueues = nil
	return o
}

// MayUseShortCase reports whether the rule of a can be given only some leases of its scope.
func (a Action) MayUseShortCase() bool { return a.onlyLease != "" }
