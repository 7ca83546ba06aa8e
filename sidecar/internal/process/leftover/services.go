//go:build linux

package leftover

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
)

// This file finds the services that the end of a deployment would take down.

// Rules are those for the leftovers of one command.
type Rules struct {
	Kind JobKind
	// KeepsDaemons says that the caller does not end a process in another session.
	KeepsDaemons bool
	// Sessions count as that of the caller. They are for commands that the caller has not started.
	Sessions []int

	// served has the TCP ports and the paths that had a listener before the command.
	served map[string]bool
}

// ReadRules must precede the start of the command.
func ReadRules(kind JobKind) Rules {
	rules := Rules{Kind: kind, served: map[string]bool{}}
	if kind != Deployment {
		return rules
	}
	rules.addServed("/proc/self/net/")
	if control.FindMode() != control.Outside { // the machine has another network than this process
		rules.addServed("/proc/1/net/")
	}
	return rules
}

// addServed leaves out the ports that a run has opened for its job.
func (r Rules) addServed(tables string) {
	servers := map[string]int{} // by port
	for _, at := range readTable(tables, protocolTCP).listeners {
		servers[strconv.Itoa(int(at.Port()))]++
	}
	for _, s := range readTable(tables, protocolUnix).sockets {
		if port, isMarker := control.ParseMirrorMarker(s.path); isMarker {
			servers[port]--
		}
		if s.state == listening && path.IsAbs(s.path) {
			r.served[s.path] = true
		}
	}
	for port, count := range servers {
		r.served[port] = r.served[port] || count > 0
	}
}

// isService reports whether a listener of a process makes that a service of a deployment.
func (r Rules) isService(p process, s socket) bool {
	if r.Kind != Deployment || p.isDetached && r.KeepsDaemons {
		return false
	}
	if !s.local.IsValid() {
		return r.served[s.path]
	}
	if !IsFixedPort(s.local.Port()) {
		return false
	}
	port := strconv.Itoa(int(s.local.Port()))
	if s.local.Addr().IsLoopback() && isToolDaemon(p.pid) {
		return r.served[port] && !ReadRules(r.Kind).served[port] // an earlier tunnel may still have the port
	}
	return r.served[port] || p.isDetached
}

// IsFixedPort is false for a port that the kernel may have chosen.
func IsFixedPort(port uint16) bool {
	const firstUsualEphemeral = 32768
	return port < firstUsualEphemeral || !readEphemeralPorts().contains(port)
}

// isToolDaemon reports whether a process only helps the commands of a job.
func isToolDaemon(pid int) bool {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)) // empty if it has ended
	if slices.Contains([]string{"ssh", "adb", "sccache"}, strings.TrimSpace(string(name))) {
		return true
	}
	arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	mainClasses := []string{"org.gradle.launcher.daemon.bootstrap.GradleDaemon", "org.jetbrains.kotlin.daemon.KotlinCompileDaemon"}
	return slices.ContainsFunc(strings.Split(string(arguments), "\x00"), func(argument string) bool { return slices.Contains(mainClasses, argument) })
}
