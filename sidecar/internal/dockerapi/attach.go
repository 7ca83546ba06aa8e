package dockerapi

import (
	"bytes"
	"net/url"
	"regexp"
)

// Process is a container, or a command of `docker exec`.
type Process struct {
	ID     string // a container may have its name here
	IsExec bool
}

var (
	containerAttach = regexp.MustCompile(`^POST (?:/v[0-9][\w.-]*)?(?:/libpod)?/containers/(\w[\w.-]*)/attach\?(\S*) HTTP/1\.1\r\n`)
	execStart       = regexp.MustCompile(`^POST (?:/v[0-9][\w.-]*)?(?:/libpod)?/exec/(\w+)/start(?:\?\S*)? HTTP/1\.1\r\n`)
	// attachedExec matches the rest of a request that waits for its command. `docker exec -d` has neither part.
	attachedExec = regexp.MustCompile(`(?i)\r\nUpgrade: *tcp\r\n|"Detach": *false`)
)

// ParseAttach reports whether data begins with a request by which a client reads the output of a process.
func ParseAttach(data []byte) (_ Process, isAttach bool) {
	if !bytes.HasPrefix(data, []byte("POST /")) {
		return Process{}, false
	}
	if match := containerAttach.FindSubmatch(data); match != nil {
		return Process{ID: string(match[1])}, readsOutput(string(match[2]))
	}
	if match := execStart.FindSubmatch(data); match != nil {
		return Process{ID: string(match[1]), IsExec: true}, attachedExec.Match(data)
	}
	return Process{}, false
}

// readsOutput is false for `docker run -a stdin`, which does not wait for its container.
func readsOutput(query string) bool {
	values, _ := url.ParseQuery(query) // it returns the valid ones
	isSet := func(name string) bool {
		value := values.Get(name)
		return value == "1" || value == "true" || value == "True"
	}
	return isSet("stdout") || isSet("stderr")
}
