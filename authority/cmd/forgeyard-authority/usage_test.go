package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

func TestBadArgument_ExitsWith2(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"init --store bad --dir /nonexistent/a --data-dir /nonexistent/b",
		"check-config --config= --scope bad",
		"check-config --config= --scope acme/environment:prod --mode bad",
		"serve --log.level bad",
		"dev --log.format bad",
		"help bogus",
		"completion bogus",
	} {
		t.Run(line, func(t *testing.T) {
			err := run(t.Context(), strings.Fields(line), nil, io.Discard)
			require.Error(t, err)
			require.Equal(t, 2, cmdline.ExitCode(err), err)
		})
	}
}
