package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// ticket is empty unless the job uses a client library.
func (j *Job) ticket() string { return j.clientID() }

// liveOn keeps the process of a job with a ticket alive after its hold, as that of a controller is.
func (j *Job) liveOn() {
	if j.ticket() == "" || j.State == Killed {
		return
	}
	j.host.idleCallers = append(j.host.idleCallers, j)
	j.host.process.returnTicket(j)
}

func (p *process) returnTicket(j *Job) {
	p.After(0, func() {
		if p.isServing() {
			p.handleEvent(node.ReturnTicket{Ticket: j.ticket()})
		}
	})
}

func (m *Machine) callerRuns(b node.Process) bool {
	isAlive := func(j *Job) bool { return j.pid == b.PID && j.State != Killed }
	return slices.ContainsFunc(m.jobs, isAlive) || slices.ContainsFunc(m.idleCallers, isAlive)
}

func (m *Machine) processRuns(b node.Process) bool { return m.commandRuns(b) || m.callerRuns(b) }
