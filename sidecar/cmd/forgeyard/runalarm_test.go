package main

import (
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// setHardwareClock raises a false alarm while the authority is silent, and returns when the keeper knows of it.
func setHardwareClock(t *testing.T, s *sidecartest.Sidecar) {
	s.Authority.SetSilent(true)
	s.Hardware.Advance(time.Hour)
	await(t, func() bool {
		held, err := s.Keeper.Holds(t.Context())
		require.NoError(t, err)
		return held[0].Term.MayBePaused
	})
}

func readText(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	_, err := io.ReadFull(c, got)
	require.NoError(t, err)
	require.Equal(t, want, string(got))
}

func TestFalseAlarm_LeavesTheScopeOfAFailedSSHJobFree(t *testing.T) {
	t.Parallel()
	const greeting = "SSH-2.0-OpenSSH_9.2\r\ndeploy\n"
	const script = openConsole + `printf '` + greeting + `' >&3; read <&3; echo reply >&3; read <&3; exec 3>&-; exit 1`
	for name, flags := range map[string][]string{
		"with a grace":           nil,
		"without a grace":        {"--no-grace"},
		"frozen on request":      {"--no-grace", "--freeze-on-uncertain"},
		"with a long kill grace": {"--no-grace", "--kill-grace", "1h"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, accept := startWithConsole(t, sidecartest.Options{IsGuest: true, Grace: time.Hour})
			p := startRun(t, s.Socket, flags, "bash", "-c", script)
			server := accept()
			readText(t, server, greeting)

			setHardwareClock(t, s)
			_, err := io.WriteString(server, "are you there?\n")
			require.NoError(t, err)
			if flags == nil || slices.Contains(flags, "--freeze-on-uncertain") {
				p.hearUntil("the machine was paused, or its hardware clock was set): the command is paused")
			}
			s.Authority.SetSilent(false)
			readText(t, server, "reply\n")
			_, err = io.WriteString(server, "failed\n")
			require.NoError(t, err)
			_, err = io.Copy(io.Discard, server) // as sshd, it closes after its client
			require.NoError(t, err)
			require.NoError(t, server.Close())

			code, line := p.end()
			require.Equal(t, 1, code, line)
			require.NotContains(t, p.stderr(), "killed")
			require.Zero(t, released(t, s).Unknown)
		})
	}
}

func TestErraticClock_FailsNoJob(t *testing.T) {
	t.Parallel()
	s, accept := startWithConsole(t, sidecartest.Options{IsGuest: true})
	p := startRun(t, s.Socket, nil, "bash", "-c", openConsole+`while read <&3 && [ "$REPLY" != end ]; do echo reply >&3; done`)
	server := accept()
	s.Hardware.JumpAtEachReading(time.Hour)
	for s.Keeper.Status().Witness != "erratic" {
		_, err := io.WriteString(server, "next\n")
		require.NoError(t, err)
		readText(t, server, "reply\n")
	}
	_, out, _ := forgeyard(t, "--socket", s.Socket, "sidecar", "status")
	require.Regexp(t, `witness +erratic: the hardware clock keeps jumping`, out)

	_, err := io.WriteString(server, "end\n")
	require.NoError(t, err)
	require.NoError(t, server.Close())
	code, line := p.end()
	require.Zero(t, code, line)
}

func TestSidecarStatus_SaysWhetherThereIsAWitnessWithoutReadingIt(t *testing.T) {
	t.Parallel()
	_, out, _ := forgeyard(t, "--socket", sidecartest.Start(t, sidecartest.Options{}).Socket, "sidecar", "status")
	require.Regexp(t, `witness +none: `, out)

	s := sidecartest.Start(t, sidecartest.Options{IsGuest: true})
	s.PassTime(time.Minute)
	_, out, _ = forgeyard(t, "--socket", s.Socket, "sidecar", "status")
	require.Regexp(t, `witness +working: `, out)
	require.EqualValues(t, 1, s.Hardware.Readings(), "an idle sidecar reads the clock only when it starts")
}
