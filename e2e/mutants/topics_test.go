package mutants_test

import "testing"

// listTopics has the mutants that need no test function of their own. Those of one topic share their programs.
func listTopics() map[string][]mutant {
	return map[string][]mutant{
		"burst":         burstGuards(),
		"check":         checkGuards(),
		"checklist":     checklistGuards(),
		"console":       consoleGuards(),
		"copy":          copyGuards(),
		"cover":         coverGuards(),
		"delivery":      deliveryGuards(),
		"ending":        endingGuards(),
		"feature":       featureGuards(),
		"fence":         fenceGuards(),
		"gated":         gatedGuards(),
		"grace":         graceGuards(),
		"interruption":  interruptionGuards(),
		"job":           jobGuards(),
		"keep-alive":    keepAliveGuards(),
		"kept-failure":  keptFailureGuards(),
		"late-writer":   lateWriterGuards(),
		"leader":        leaderGuards(),
		"leftover":      leftoverGuards(),
		"place":         placeGuards(),
		"proof":         proofGuards(),
		"remote":        remoteGuards(),
		"renewal":       renewalGuards(),
		"reset":         resetGuards(),
		"restart":       restartGuards(),
		"shared":        sharedGuards(),
		"shared-intent": sharedIntentGuards(),
		"shared-keep":   sharedKeepGuards(),
		"status":        statusGuards(),
		"step":          stepGuards(),
		"step-stop":     stepStopGuards(),
		"stop":          stopRules(),
		"store":         storeGuards(),
		"success":       successGuards(),
		"survivor":      survivorGuards(),
		"timed-block":   timedBlockGuards(),
	}
}

func TestEveryMutantOfATopicIsKilled(t *testing.T) {
	for name, list := range listTopics() {
		t.Run(name, func(t *testing.T) { build(t, list).killAll(t, list) })
	}
}
