package doctor

import "time"

// dataLossShown is how long the doctor names what a data loss may have lost.
const dataLossShown = 24 * time.Hour

// checkDataLoss cannot say what is missing: the only record of that is gone.
func checkDataLoss(f *facts) verdict {
	v := verdict{public: true, summary: "The database has lost no data within a day."}
	if loss := f.rules.DataLoss; loss != nil && f.Now.Sub(loss.At).Abs() < dataLossShown {
		const lost = "The database lost data at %s. Possibly lost: revocations, uses of join tokens, freezes, drains, blocks, quarantines and ordinals that only a replica knew " +
			"which has not come back with its files. Reservations and new join tokens from after the copy are lost."
		v.addFinding(Warning, lost, loss.At.UTC().Format(time.RFC3339)).
			setAdvice("Compare what the replicas have restored with what operators decided, and repeat what is missing.", cliPrefix+"audit --action restriction-restored")
	}
	if err := f.restrictions.MarkerErr; err != nil {
		v.addFinding(Warning, "Replica %s cannot write its file of restrictions. After its restart, a data loss may lose revocations and freezes.", f.peers[0].Name).withCause(err).
			setAdvice("Make the directory of store.memory_path writable, and restart the replica.", restartCommand)
	}
	return v
}
