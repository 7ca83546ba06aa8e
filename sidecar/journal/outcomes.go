package journal

import (
	"context"
	"slices"
	"time"
)

// appendTimeout bounds the wait of AppendOutcomes for a commit.
const appendTimeout = 10 * time.Second

// AppendOutcomes lets all that was recorded before survive the end of this process. Call it before
// a caller is told an outcome. It appends to the log, and waits for no sync. Only without an open
// log that has room does it wait for a commit.
//
// If the disk is full or has failed, the outcomes stay in memory, and Err says why.
func (j *Journal) AppendOutcomes() {
	if j.tryAppendUnwritten() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), appendTimeout)
	defer cancel()
	_ = j.Flush(ctx) // the caller gets its response all the same
}

// tryAppendUnwritten appends in the order of recording: an outcome must follow its intent and its
// report mark. It returns false if a commit has to write the records.
func (j *Journal) tryAppendUnwritten() bool {
	j.logMu.Lock()
	defer j.logMu.Unlock()
	j.mu.Lock()
	broken := j.err != nil || j.full != nil
	writes := slices.Concat(unwrittenTail(j.committing), unwrittenTail(j.pending))
	j.mu.Unlock()
	return broken || len(writes) == 0 || j.log != nil && j.appendLog(writes) == nil
}
