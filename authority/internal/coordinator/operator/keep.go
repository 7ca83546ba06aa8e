package operator

import "fmt"

// advisePipeline is for a scope that a pipeline keeps between two of its jobs.
func advisePipeline(x Explanation) []string {
	h := x.Holder
	return []string{
		fmt.Sprintf("The pipeline %s has kept the scope for its next job since %s, until %s. Nothing runs under the keep.", h.Holder.ID, at(h.Since), at(h.Until)),
		"Wait until that job has ended, or until the keep has run out.",
		"If the pipeline will not go on, end the keep: " + forceReleaseLine(x, h.Epoch, false),
		"The scope is then free at once, and a job of that pipeline with --if-kept is refused.",
	}
}
