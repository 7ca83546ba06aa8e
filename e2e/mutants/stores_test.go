package mutants_test

// storeGuards are duties of every store. The conformance suite alone must notice that one is missing.
func storeGuards() []mutant {
	const (
		transact = "authority/store/memory/transact.go"
		replicas = "authority/store/memory/replicas.go"
		suite    = "./authority/store/memory -run=TestConformance/"
	)
	return []mutant{
		{"a store reads its clock after the locks", transact, "l.out.Now = st.Now", "l.out.Now = l.began", suite + "scope"},
		{"a store reads the generation after the locks", transact, "l.began = l.now()",
			"l.began = l.now(); early := l.authority.generation; defer func() { l.out.Generation = early }()", suite + "generation"},
		{"a store writes every field", transact, "forEach(c.Scopes, db.putScope)",
			`forEach(c.Scopes, func(r lease.Record) { r.UncheckedEnd = ""; db.putScope(r) })`, suite + "fields"},
		{"an update erases no field", transact, "= old.BootID, old.LockFile", `= "", old.LockFile`, suite + "fields"},
		{"a transaction loads every field", transact, "putInMap(&out.Scopes, id, r.scopeRecord(sc))",
			`rec := r.scopeRecord(sc); rec.UncheckedEnd = ""; putInMap(&out.Scopes, id, rec)`, suite + "fields"},
		{"a store rejects the transaction of a replica that is behind", transact, "return store.ErrBehind", "return nil", suite + "behind"},
		{"a store rejects the transaction of a replica without a row", transact, "st.Missing || st.Behind", "st.Behind", suite + "behind"},
		{"a transaction compares the commits of its replica", replicas, "row.commits < c.store.ackedCommits(replica) || ", "", suite + "behind"},
		{"a transaction checks the membership of its replica", replicas, " || !row.membership.MayServe()", "", suite + "behind"},
		{"a heartbeat compares the commits of its replica", replicas, "return c.checkCommits()", "return nil", suite + "behind"},
		{"a replica that is behind reads no lease set", "authority/store/memory/reads.go", "return c.checkMayServe()", "return nil", suite + "behind"},
		{"a replica that is behind reads no sites", "authority/store/memory/sites.go", "return c.checkCommits()", "return nil", suite + "behind"},
	}
}
