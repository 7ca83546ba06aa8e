//go:build linux

package stepstop

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

func plain(pid int, children ...process) process {
	return process{id: observe.Process{PID: pid}, children: children}
}

func ofJob(pid int, children ...process) process {
	p := plain(pid, children...)
	p.carriesJob = true
	return p
}

func ofOtherJob(pid int, children ...process) process {
	p := plain(pid, children...)
	p.carriesOtherJob = true
	return p
}

func shell(p process) process {
	p.isShell = true
	return p
}

func subshell(pid int, children ...process) process {
	p := shell(plain(pid, children...))
	p.isFork = true
	return p
}

func forgeyard(p process) process {
	p.isForgeyard = true
	return p
}

// inOwnSession makes p the leader of a session, which has all processes below it.
func inOwnSession(p process) process { return inSession(p, p.id.PID) }

func inSession(p process, session int) process {
	p.session = session
	for i, child := range p.children {
		p.children[i] = inSession(child, session)
	}
	return p
}

func TestChoose(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		root root
		want []int
	}{
		"a step, parents first":         {root{process: plain(1, ofJob(2, ofJob(3)))}, []int{2, 3}},
		"another job of the runner":     {root{process: plain(1, plain(2, subshell(3)), ofJob(4))}, []int{4}},
		"a step with its own session":   {root{process: plain(1, plain(2, inOwnSession(ofJob(3, ofJob(4)))))}, []int{3, 4}},
		"a daemon of the step":          {root{process: plain(1, ofJob(2, inOwnSession(ofJob(3, ofJob(4)))))}, []int{2}},
		"a process without the id":      {root{process: plain(1, ofJob(2, plain(3, subshell(4), ofJob(5))))}, []int{2, 5}},
		"an inner run":                  {root{process: plain(1, ofJob(2, forgeyard(ofJob(3, ofJob(4)))))}, []int{2}},
		"a run that is the step":        {root{process: plain(1, forgeyard(ofJob(2, ofJob(3))))}, nil},
		"a runner that is a shell":      {root{process: shell(plain(1, subshell(2), ofJob(3))), isWatched: true}, []int{3}},
		"a script":                      {root{process: shell(plain(1, subshell(2, ofJob(3)), plain(4)))}, []int{1, 2, 3}},
		"a daemon of a script":          {root{process: shell(plain(1, inOwnSession(ofJob(2))))}, []int{1}},
		"a script that has used exec":   {root{process: ofJob(1, ofJob(2))}, []int{1, 2}},
		"a script that is now a run":    {root{process: forgeyard(ofJob(1, ofJob(2)))}, nil},
		"a subshell of another job":     {root{process: shell(plain(1, subshell(2, ofOtherJob(3)), subshell(4, ofJob(5))))}, []int{1, 4, 5}},
		"a foreign shell":               {root{process: shell(plain(1, subshell(2), plain(3))), isForeign: true}, nil},
		"a foreign shell with the step": {root{process: shell(plain(1, ofJob(2))), isForeign: true}, []int{1, 2}},
		"the script of another job":     {root{process: shell(ofOtherJob(1, subshell(2), ofJob(3))), isForeign: true}, []int{3}},
		"a daemon that init adopted":    {root{process: shell(plain(1, inOwnSession(ofJob(2)), ofJob(3))), isInit: true}, []int{3}},
		"a step from outside":           {root{process: plain(1), isInit: true, entered: []process{inOwnSession(ofJob(2))}}, []int{2}},
		"another process from outside":  {root{process: plain(1), isInit: true, entered: []process{shell(plain(2))}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var got []int
			for _, p := range chooseProcesses(c.root) {
				got = append(got, p.PID)
			}
			require.Equal(t, c.want, got)
		})
	}
}
