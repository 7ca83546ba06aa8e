package conffile_test

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
)

func TestValuesWithoutEffectAreReported(t *testing.T) {
	t.Parallel()
	var target struct {
		Dir   string `config:"dir"`
		Max   int    `config:"max"`
		Rules []struct {
			Why      string            `config:"why"`
			Command  []string          `config:"command"`
			Claims   map[string]string `config:"claims"`
			Capacity int               `config:"capacity"`
			Hold     time.Duration     `config:"hold"`
			Priority *int              `config:"priority"`
		} `config:"rules"`
	}
	var found conffile.Problems
	path := file(t, `dir: /srv/${SECRET}
max: 0
rules:
  - {capacity: 00, priority: 0, why: "${TEXT}"}
  - {capacity: 3, hold: 0 min}
  - {capacity: null, hold: 1s}
  - {command: ["${BIN}/sh", -c, "echo ${HOME}"]}
  - {claims: {sub: "${REPO:-shop}"}}
`)
	require.NoError(t, conffile.Load(&target, conffile.Sources{Path: path, Ineffective: &found, ZeroAdvice: map[string]string{"capacity": "drain it"}}))
	require.Equal(t, `FILE, line 1: dir: has a ${...}, which is not expanded; write the value, or set the environment variable of the key
FILE, line 4: rules[0].capacity: 0: has no effect, because it is read as "not set"; drain it
FILE, line 5: rules[1].hold: 0 min: has no effect, because it is read as "not set"; remove the key, or give a value above 0
FILE, line 7: rules[3].command[0]: has a ${...}, which is not expanded; write the value
FILE, line 8: rules[4].claims[sub]: has a ${...}, which is not expanded; write the value`,
		strings.ReplaceAll(found.Err().Error(), path, "FILE"))
}

func TestOnlyACommandOfAUnitPassesWithSuchValues(t *testing.T) {
	t.Parallel()
	settings := errors.New("capacity: 0")
	var printed strings.Builder
	require.Equal(t, settings, conffile.ReportIneffective(settings, []string{"SYSTEMD_EXEC_PID=" + strconv.Itoa(os.Getppid())}, &printed), "a child of a service")
	require.Empty(t, printed.String())
	require.NoError(t, conffile.ReportIneffective(settings, []string{"SYSTEMD_EXEC_PID=" + strconv.Itoa(os.Getpid())}, &printed))
	require.Contains(t, printed.String(), "capacity: 0")
}
