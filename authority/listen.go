package authority

import (
	"fmt"
	"net"
	"strings"

	"go.uber.org/zap"
)

// listeners are open sockets; nothing is accepted yet.
type listeners struct {
	nodes, operators, ops net.Listener
}

// openListeners opens the sockets of cfg. Where cfg leaves the port open, it tries those of
// former first.
func openListeners(cfg ListenConfig, former []Addresses, log *zap.Logger) (l listeners, err error) {
	for _, each := range []struct {
		path, addr string
		former     func(Addresses) string
		to         *net.Listener
	}{
		{"listen.ops", cfg.Ops, func(a Addresses) string { return a.Ops }, &l.ops},
		{"listen.nodes", cfg.Nodes, func(a Addresses) string { return a.Nodes }, &l.nodes},
		{"listen.people", cfg.People, func(a Addresses) string { return a.People }, &l.operators},
	} {
		var ports []string
		for _, f := range former {
			if again := reusableAddress(each.addr, each.former(f)); again != "" {
				ports = append(ports, again)
			}
		}
		if *each.to = listenOnFormerPort(each.path, ports, log); *each.to != nil {
			continue
		}
		if *each.to, err = net.Listen("tcp", each.addr); err != nil {
			l.close()
			return listeners{}, fmt.Errorf("%s: %w", each.path, err)
		}
	}
	return l, nil
}

// listenOnFormerPort returns a listener on the first free one of the ports, or nil. It logs
// what that means for sidecars, which keep the port that they were started with.
func listenOnFormerPort(path string, ports []string, log *zap.Logger) net.Listener {
	for i, port := range ports {
		l, err := net.Listen("tcp", port)
		if err == nil {
			if i == 0 && len(ports) > 1 && path != "listen.ops" {
				log.Warn("the authority has its former port again. Restart the sidecars that were started while it had another one",
					zap.String("address", port), zap.String("other", ports[1]))
			}
			return l
		}
		if i > 0 {
			break
		}
		text := "the former port is in use, so the authority takes another one."
		if path != "listen.ops" {
			text += " Running sidecars still try the former port: restart them, or stop the process that uses it and restart the authority."
		}
		log.Warn(text+" To choose a port, use --"+strings.ReplaceAll(path, ".", "-"), zap.String("former", port), zap.Error(err))
	}
	return nil
}

// reusableAddress is the address of a former start, if addr leaves the port open on that
// host, and else empty.
func reusableAddress(addr, former string) string {
	host, port, err := net.SplitHostPort(addr)
	formerHost, _, formerErr := net.SplitHostPort(former)
	if err != nil || formerErr != nil || port != "0" || host != formerHost {
		return ""
	}
	return former
}

func (l listeners) close() {
	for _, each := range []net.Listener{l.nodes, l.operators, l.ops} {
		if each != nil {
			each.Close()
		}
	}
}
