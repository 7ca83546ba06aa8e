package python_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFixture_SharesTheDeviceOfItsJob(t *testing.T) {
	t.Parallel()
	const pytest = `"$1" -m pytest -W error -n 2 --junitxml report.xml test_jobdevices.py`
	for name, script := range map[string]string{
		"run":  `"$0" run --any model=pixel8 --wait 1m -- ` + pytest,
		"loan": `eval "$("$0" acquire --any model=pixel8 --wait 1m --for 1h --lineage desk --holder run:desk)"; ` + pytest,
	} {
		t.Run(name, func(t *testing.T) {
			s := startStack(t, "clean", "phone-1", "phone-2")
			node, _ := s.startLab()
			out := s.startProgram(node.Socket, "/bin/sh", "-c", script, s.Forgeyard(), s.python).wait()
			require.Contains(t, out, " 8 passed in ")
			require.Regexp(t, `forgeyard: tests on acme/device:phone-[12]: 5, failures: 0\n`, out)
			report, err := os.ReadFile(filepath.Join(s.Dir, "report.xml"))
			require.NoError(t, err)
			require.Contains(t, string(report), `name="forgeyard_device" value="`+board+`"`)
		})
	}
}

func TestFixture_GetsNoOtherDeviceAfterItsLoanHasEnded(t *testing.T) {
	t.Parallel()
	const script = `eval "$("$0" acquire --any model=pixel8 --wait 1m --for 1h --lineage desk --holder run:desk)"
		"$0" release --lineage desk
		"$1" -m pytest test_jobdevices.py -k 'phone_of_the_job' || true`
	s := startStack(t, "clean", "phone-1", "phone-2")
	node, _ := s.startLab()

	out := s.startProgram(node.Socket, "/bin/sh", "-c", script, s.Forgeyard(), s.python).wait()

	require.Contains(t, out, " 4 failed")
	require.Contains(t, out, "unset FORGEYARD_ACQUIRED")
	require.NotContains(t, out, "forgeyard: tests on")
}

func TestFixture_SharesTheGraceOfItsRun(t *testing.T) {
	t.Parallel()
	o := prepareOutage(t, "clean", 10*time.Minute)
	const test = `
import pathlib
def test_board(forgeyard_hold):
    board = forgeyard_hold("model=imx8")
    print("\nheld", board.epoch, flush=True)
    while not pathlib.Path("outage-is-over").exists() or board.uncertain:
        board.sleep(0.1)
`
	require.NoError(t, os.WriteFile(filepath.Join(o.Dir, "test_grace.py"), []byte(test), 0o600))
	run := o.startProgram(o.node.Socket, o.Forgeyard(), "run", "--scope", board, "--wait", "1m", "--", o.python, "-m", "pytest", "-s", "test_grace.py")
	run.waitForLine("held")
	o.interruptUntilDeadline(o.Authority.Kill)
	require.NoError(t, o.Authority.Restart(t.Context()))
	require.NoError(t, os.WriteFile(filepath.Join(o.Dir, "outage-is-over"), nil, 0o600))
	require.Contains(t, run.wait(), " 1 passed in ")
	require.NoError(t, run.Err())
}
