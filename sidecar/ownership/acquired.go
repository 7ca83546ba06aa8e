package ownership

import "strings"

// AcquiredVariable tells later steps which leases `forgeyard acquire` has left to them, as words of the
// form scope=lease. It holds no secret.
const AcquiredVariable = "FORGEYARD_ACQUIRED"

// EndedMark follows a lease in AcquiredVariable that had ended before the last `forgeyard acquire`. An
// earlier step may have released it, so `forgeyard release` does not count it as lost.
const EndedMark = ",ended"

// ParseAcquiredLeases returns the ids of the leases in a value of AcquiredVariable, by scope.
func ParseAcquiredLeases(text string, endedToo bool) map[string]string {
	leases := map[string]string{}
	for word := range strings.FieldsSeq(text) {
		word, ended := strings.CutSuffix(word, EndedMark)
		if name, id, found := strings.CutLast(word, "="); found && name != "" && (endedToo || !ended) {
			leases[name] = id
		}
	}
	return leases
}
