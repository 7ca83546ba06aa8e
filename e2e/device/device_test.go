package device_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/device"
)

type bench struct {
	t       *testing.T
	lab     *device.Lab
	board   *device.Board
	address string
}

func setup(t *testing.T) *bench {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	b := &bench{t: t, lab: &device.Lab{}, address: l.Addr().String()}
	b.board = b.lab.Serve(l, "board-1")
	t.Cleanup(b.board.Close)
	return b
}

func (b *bench) sendCommands(epoch string, commands ...string) (string, error) {
	var out strings.Builder
	err := device.Talk(b.t.Context(), b.address, epoch, commands, strings.NewReader(""), &out)
	return strings.TrimSpace(out.String()), err
}

// openConsole opens one that stays open until the returned function is called.
func (b *bench) openConsole(epoch string) (input io.Writer, leave func()) {
	ctx, cancel := context.WithCancel(b.t.Context())
	in, input := io.Pipe()
	go func() { _ = device.Talk(ctx, b.address, epoch, []string{"console:"}, in, io.Discard) }() // it is cut
	b.awaitEntry(epoch, func(e device.Entry) bool { return e.Text == "console:" })
	return input, func() {
		cancel()
		b.awaitEntry(epoch, func(e device.Entry) bool { return e.Left })
	}
}

func (b *bench) awaitEntry(epoch string, wanted func(device.Entry) bool) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 20*time.Second)
	defer cancel()
	_, err := b.lab.Await(ctx, func(e device.Entry) bool { return wanted(e) && fmt.Sprint(e.Writer.Epoch) == epoch })
	require.NoError(b.t, err)
}

func TestABoardKeepsWhatIsInstalledUntilItIsReset(t *testing.T) {
	t.Parallel()
	b := setup(t)
	out, err := b.sendCommands("7", "install:shop", "install:bank", "shell:apps")
	require.NoError(t, err)
	require.Equal(t, "shop bank", out)
	_, err = b.sendCommands("7", "reset:")
	require.NoError(t, err)
	out, err = b.sendCommands("8", "shell:apps", "dance:")
	require.Equal(t, "none", out)
	require.ErrorContains(t, err, "dance: the board says: dance: unknown command")
	require.NoError(t, device.Judge(b.lab.Log()))
	_, err = b.sendCommands("8", "brick:", "reset:")
	require.ErrorContains(t, err, "reset: the board says: no answer from the bootloader")
	_, err = b.sendCommands("8", "reset:")
	require.NoError(t, err)
}

func TestTheJudgeSeesWhoWritesOutOfTurn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		steps [][]string
		says  string
	}{
		"in turn":             {[][]string{{"7", "shell:a"}, {"7", "reset:"}, {"8", "shell:b"}}, ""},
		"after the next one":  {[][]string{{"7", "shell:a"}, {"8", "shell:b"}, {"7", "shell:c"}}, `"shell:c" from the holder of epoch 7 after the holder of epoch 8`},
		"after his own reset": {[][]string{{"7", "reset:"}, {"7", "shell:a"}}, `"shell:a" from the holder of epoch 7 after the reset under epoch 7`},
		"during another's":    {[][]string{{"8", "reset:"}, {"7", "reset:"}}, `from the reset under epoch 7 after the reset under epoch 8`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			for _, s := range c.steps {
				_, err := b.sendCommands(s[0], s[1:]...)
				require.NoError(t, err)
			}
			err := device.Judge(b.lab.Log())
			if c.says == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.says)
			}
		})
	}
}

func TestTheJudgeSeesTwoWritersAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	input, leave := b.openConsole("7")
	_, err := io.WriteString(input, "ls\n")
	require.NoError(t, err)
	b.awaitEntry("7", func(e device.Entry) bool { return e.Text == "ls" })
	leave()
	_, err = b.sendCommands("8", "shell:a")
	require.NoError(t, err)
	require.NoError(t, device.Judge(b.lab.Log()), "the former one has left")
	_, leave = b.openConsole("9")
	defer leave()
	_, err = b.sendCommands("10", "shell:b")
	require.NoError(t, err)
	require.ErrorContains(t, device.Judge(b.lab.Log()), "while the holder of epoch 9 was connected")
}

func TestAHostWithoutPowerIsNobody(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, leave := b.openConsole("7")
	defer leave()
	b.lab.Unplug("127.0.0.1")
	_, err := b.sendCommands("8", "shell:a")
	require.NoError(t, err)
	require.NoError(t, device.Judge(b.lab.Log()))
}
