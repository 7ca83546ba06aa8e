package jenkins

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// containerSteps run shell steps in a container, which may have neither forgeyard nor its socket.
var containerSteps = []string{"docker", "dockerfile", "kubernetes", "container", "withDockerContainer", "inside"}

// findAgent returns the body of the agent directive of a block, or inherited if it has none.
func findAgent(block, inherited []token) []token {
	for i, t := range block {
		if !t.hasSource("agent") {
			continue
		}
		if c, ok := parseCallAt(block, i); ok {
			return c.body
		}
	}
	return inherited
}

// addAgent adds the labels and containers among the tokens that choose an agent to w.
func addAgent(w *plan.Work, agent []token) {
	for _, t := range agent {
		switch {
		case slices.ContainsFunc(containerSteps, t.hasSource):
			w.InContainer = true
			return // its arguments can have secrets
		case len(t.pieces) > 1 || t.kind == word && !slices.Contains([]string{"label", "node", "customWorkspace"}, t.source):
			w.Unknown = append(w.Unknown, "an agent with an expression")
		}
		w.Runners = append(w.Runners, t.pieces...)
		addAgent(w, t.inner)
	}
}
