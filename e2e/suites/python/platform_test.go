package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlugin_DoesNoHarmOnOtherPlatforms(t *testing.T) {
	t.Parallel()
	// The standard library is imported first, because its build for Linux uses some of the names.
	const runWithout = `
import asyncio, concurrent.futures.thread, functools, os, signal, socket, sys, time, pytest
socket.socketpair = functools.partial(socket.socketpair, socket.AF_UNIX)  # for the event loop
for name in sys.argv[1].split():
    module, attribute = name.split(".")
    delattr(sys.modules[module], attribute)
sys.modules["fcntl"] = None
sys.exit(pytest.main(["-W", "error", "test_platform.py"]))
`
	const linuxOnly = "time.CLOCK_BOOTTIME socket.SO_PEERCRED socket.AF_NETLINK"
	const unixOnly = "os.register_at_fork os.fork os.environb os.geteuid os.O_NOFOLLOW os.O_NONBLOCK " +
		"socket.AF_UNIX socket.send_fds signal.SIGURG signal.pthread_kill time.clock_gettime"
	for platform, missing := range map[string]string{"macOS": linuxOnly, "Windows": linuxOnly + " " + unixOnly} {
		t.Run(platform, func(t *testing.T) {
			t.Parallel()
			pytest := startStack(t, "free").startPython("", "-c", runWithout, missing)
			require.Contains(t, pytest.wait(), "= 3 passed in ")
		})
	}
}
