package lease

// markDecision is on the lease under which an operator has reopened one of several scopes.
const markDecision Mark = "decision"

// Decision returns the id of the operator's command that has reopened the scope of l together with
// others. The audit log has entries for each scope, and only this id tells that they belong together.
// It is empty for any other lease.
func (l Lease) Decision() string { return l.Marks[markDecision] }

func (l *Lease) recordDecision(id string) {
	if id != "" {
		l.setMark(markDecision, id)
	}
}
