package egress

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

const (
	checkURLAdvice = ". Check that it runs there, or correct its URL and reload the sidecar"
	setProxyAdvice = ". If this machine reaches it only through an HTTP proxy, set `proxy` of the provider"
)

// Advice returns a sentence to append to the Cause of an unreachable provider, which says what the
// caller can do. It is empty for every other error.
func Advice(err error) string {
	tunnel, isOfProxy := errors.AsType[*httptunnel.Error](err)
	_, isUnresolved := errors.AsType[*net.DNSError](err)
	op, ok := errors.AsType[*net.OpError](err)
	isDialFailure := ok && op.Op == "dial"
	switch {
	case errors.Is(err, context.Canceled):
		return ""
	case isOfProxy:
		return adviseOnProxy(tunnel)
	case errors.Is(err, syscall.ECONNREFUSED):
		return checkURLAdvice
	case isDialFailure && op.Timeout():
		return setProxyAdvice
	case isDialFailure || isUnresolved:
		return checkURLAdvice + setProxyAdvice
	}
	return ""
}

func adviseOnProxy(e *httptunnel.Error) string {
	switch e.Status {
	case 0:
		return ". Check `proxy` of the provider, which names " + e.Proxy
	case http.StatusProxyAuthRequired:
		return ". Set `proxy` of the provider to http://USER:PASSWORD@" + e.Proxy
	}
	return ". The proxy " + e.Proxy + " must allow CONNECT to " + e.Target + ", and be able to reach it"
}
