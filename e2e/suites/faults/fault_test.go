package faults_test

// part is how much of a message.
type part int

const (
	none part = iota
	half
	whole
)

// prefixOf returns the first part of a message.
func (p part) prefixOf(text string) string { return text[:len(text)*int(p)/int(whole)] }

// event is what happens between the provider's reading and its answer.
type event int

const (
	nothing event = iota
	callerLeaves
	sidecarDies
	timePasses // until somebody gives up
)

// fault is one way to break a call.
type fault struct {
	name    string
	absent  bool // nobody listens at the provider's address
	reads   part // of the request
	event   event
	answers part
	resets  bool // the connection breaks instead of ending in order
}

func allFaults() []fault {
	return []fault{
		{name: "none", reads: whole, answers: whole},
		{name: "provider not there", absent: true},
		{name: "closed before read", reads: none},
		{name: "reset mid-body", reads: half, resets: true},
		{name: "closed after read", reads: whole},
		{name: "answer lost", reads: whole, resets: true},
		{name: "answer truncated", reads: whole, answers: half, resets: true},
		{name: "timeout", reads: whole, event: timePasses},
		{name: "client gone", reads: whole, event: callerLeaves, answers: whole},
		{name: "sidecar killed", reads: whole, event: sidecarDies, answers: whole},
	}
}
