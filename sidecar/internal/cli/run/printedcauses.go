//go:build linux

package run

import "github.com/forgeyard/concurrency/sidecar/client"

// printedCauses decides whether a waiting job prints the cause of its wait. Until a request has reached the queue,
// several causes can take turns, as when each replica fails in its own way. Each of them is printed once. The
// sidecar keeps the text of such a cause unchanged. The zero value is ready.
type printedCauses struct {
	texts      map[string]bool
	wasInQueue bool
}

// recordCause reports whether the text of an event is news.
func (p *printedCauses) recordCause(e client.Event, text string) (isNew bool) {
	if p.texts[text] {
		return false
	}
	isInQueue := e.Place.Request != "" || e.Successor != nil
	haveEarlierCausesEnded := isInQueue || p.wasInQueue
	if haveEarlierCausesEnded || p.texts == nil {
		p.texts = map[string]bool{}
	}
	p.wasInQueue = isInQueue
	p.texts[text] = true
	return true
}
