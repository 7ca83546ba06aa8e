package toolwrap

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// ListTools returns the names that get a link.
func ListTools(passesPing bool) []string {
	tools := []string{"lsof", "fuser", "ss", "netstat", "sudo"}
	if passesPing {
		return append(tools, "ping", "ping6")
	}
	return tools
}

// Job is what a run tells a wrapper.
type Job struct {
	IsConfined bool
	// Ports are the TCP ports on which the job listens.
	Ports []uint16
	// SidecarPID is 0 if the run cannot see that process.
	SidecarPID int
}

// findTool returns the part of a command line from the name of the tool on, which may follow sudo.
func findTool(args []string) []string {
	if args[0] == "sudo" {
		return findToolOfSudo(args[1:])
	}
	return args
}

// hideSidecar keeps lsof from listing the sidecar, which has the connections of all fenced jobs. `kill $(lsof -ti:3000)`
// would otherwise end it.
func (j Job) hideSidecar(args []string) []string {
	tool := findTool(args)
	if j.SidecarPID == 0 || len(tool) == 0 || tool[0] != "lsof" {
		return args
	}
	afterName := len(args) - len(tool) + 1
	return slices.Insert(slices.Clone(args), afterName, "-p", "^"+strconv.Itoa(j.SidecarPID))
}

// describeGap says what a call that names processes cannot show, or returns "".
func (j Job) describeGap(args []string) string {
	tool := findTool(args)
	if len(tool) == 0 || len(j.Ports) == 0 {
		return ""
	}
	named := listNamedPorts(tool)
	isOfMachine := func(r portRange) bool { return r.first != r.last || !slices.Contains(j.Ports, r.first) }
	switch {
	case j.isAskedAbout(named) && slices.ContainsFunc(named, isOfMachine):
		return tool[0] + " sees only the job's own servers, because one of these ports is the job's. Ask for the others in a call of their own"
	case len(named) == 0 && !j.IsConfined && listsProcessesOfPorts(tool):
		return tool[0] + " shows the job's own ports with the pid of `forgeyard run`. For the pid of such a server, use `lsof -t -i :PORT`"
	}
	return ""
}

func listsProcessesOfPorts(tool []string) bool {
	letter := map[string]string{"lsof": "i", "ss": "p", "netstat": "p"}[tool[0]]
	return letter != "" && slices.ContainsFunc(tool[1:], func(arg string) bool {
		return strings.HasPrefix(arg, "-") && strings.Contains(arg, letter)
	})
}

// runsOutside reports whether a command line belongs outside the job's network. args[0] is a bare name.
func (j Job) runsOutside(args []string) bool {
	switch args[0] {
	case "lsof", "fuser", "ss", "netstat":
		return !j.isAskedAbout(listNamedPorts(args))
	case "ping", "ping6":
		return !j.IsConfined
	case "sudo":
		tool := findToolOfSudo(args[1:])
		return parseSudo(args[1:]).isQuery() || (tool != nil && j.runsOutside(tool))
	}
	return false
}

// isAskedAbout reports whether a call with these ports concerns the job's own servers. Those of a confined job are
// not mirrored, so a list of all ports outside would lack them.
func (j Job) isAskedAbout(named []portRange) bool {
	if len(named) == 0 {
		return j.IsConfined && len(j.Ports) > 0
	}
	return slices.ContainsFunc(named, func(r portRange) bool { return slices.ContainsFunc(j.Ports, r.contains) })
}

type portRange struct{ first, last uint16 }

func (r portRange) contains(port uint16) bool { return r.first <= port && port <= r.last }

func listNamedPorts(args []string) (named []portRange) {
	var lists []string
	switch args[0] {
	case "lsof":
		lists = findPortsOfLsof(args[1:])
	case "fuser":
		lists = findPortsOfFuser(args[1:])
	case "ss":
		lists = findPortsOfSS(args[1:])
	}
	for _, list := range lists {
		for item := range strings.SplitSeq(list, ",") {
			if ports, ok := parsePortRange(item); ok {
				named = append(named, ports)
			}
		}
	}
	return named
}

// findPortsOfLsof reads addresses such as -iTCP@host:80,8000-8100.
func findPortsOfLsof(args []string) (lists []string) {
	for _, arg := range args {
		if _, list, found := strings.CutLast(arg, ":"); found {
			lists = append(lists, list)
		}
	}
	return lists
}

// findPortsOfFuser reads 80/tcp and `-n tcp 80`. A remote host and port can follow, after commas.
func findPortsOfFuser(args []string) (ports []string) {
	isNamespace := func(word string) bool { return word == "tcp" || word == "udp" }
	takesBarePorts := slices.ContainsFunc(args, func(arg string) bool {
		isAttached := strings.HasPrefix(arg, "-") && isNamespace(arg[max(0, len(arg)-len("tcp")):])
		return isAttached || isNamespace(arg)
	})
	for _, arg := range args {
		name, namespace, _ := strings.Cut(arg, "/")
		if takesBarePorts || isNamespace(namespace) {
			local, _, _ := strings.Cut(name, ",")
			ports = append(ports, local)
		}
	}
	return ports
}

// findPortsOfSS reads filters such as `( sport = :80 or dport eq 443 )` and `src host:80`.
func findPortsOfSS(args []string) (ports []string) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(" \t\n()=!<>|&", r) }
	operators := []string{"eq", "ne", "neq", "gt", "ge", "geq", "lt", "le", "leq"}
	expectsPort := false
	for _, word := range strings.FieldsFunc(strings.Join(args, " "), isSeparator) {
		if slices.Contains(operators, word) {
			continue
		}
		if i := strings.LastIndexByte(word, ':'); i >= 0 || expectsPort {
			ports = append(ports, word[i+1:])
		}
		expectsPort = word == "sport" || word == "dport"
	}
	return ports
}

func parsePortRange(text string) (_ portRange, ok bool) {
	if port, ok := parsePort(text); ok { // the name of a service can have a hyphen
		return portRange{port, port}, true
	}
	from, to, _ := strings.Cut(text, "-")
	first, hasFirst := parsePort(from)
	last, hasLast := parsePort(to)
	return portRange{first, last}, hasFirst && hasLast
}

// parsePort takes a number or the name of a service.
func parsePort(text string) (port uint16, ok bool) {
	if text == "" {
		return 0, false
	}
	number, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		services, _ := os.ReadFile("/etc/services") // without it the tool knows no name either
		number, err = strconv.ParseUint(findService(string(services), text), 10, 16)
	}
	return uint16(number), err == nil
}

// findService returns the TCP port of a name in the text of services(5), or "".
func findService(services, name string) string {
	for line := range strings.Lines(services) {
		entry, _, _ := strings.Cut(line, "#")
		fields := strings.Fields(entry)
		if len(fields) < 2 || !slices.Contains(fields, name) {
			continue
		}
		if port, isTCP := strings.CutSuffix(fields[1], "/tcp"); isTCP {
			return port
		}
	}
	return ""
}
