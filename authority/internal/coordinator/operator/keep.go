package operator

import "fmt"

// advisePipelineKeep is for a scope that a pipeline keeps between two of its jobs.
func advisePipelineKeep(x Explanation) []string {
	h := x.Holder
	return []string{
		fmt.Sprintf("The pipeline %s has kept the scope for its next job since %s, until %s. Nothing runs under the keep.", h.Holder.ID, formatTime(h.Since), formatTime(h.Until)),
		"Wait until that job has ended, or until the keep has expired.",
		"If the pipeline will not continue, end the keep: " + forceReleaseCommandLine(x, h.Epoch),
		"The scope is then free at once, and a job of that pipeline with --if-kept is refused.",
	}
}
