//go:build !linux

package control

import (
	"context"
	"errors"
	"net/netip"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

// FindMode returns Outside, because only Linux has network namespaces.
func FindMode() Mode { return Outside }

// Expose fails, because there is no relay.
func Expose(context.Context, []netip.AddrPort) error { return errors.ErrUnsupported }

// Flush does nothing, because there is no relay.
func Flush(context.Context, map[string]string, func(string)) *undelivered.Failure { return nil }

// AskForRunKey returns no key.
func AskForRunKey(context.Context) (string, error) { return "", nil }
