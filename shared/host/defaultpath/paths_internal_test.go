package defaultpath

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// on is a machine with these files.
func on(environ []string, files ...string) Paths {
	exists := func(path string) bool { return slices.Contains(files, path) }
	return Paths{environ: environ, mayExist: exists, usable: func(path string, _ uint32) bool { return exists(path) }}
}

func TestSocketIsTheFirstPlaceThatIsThere(t *testing.T) {
	t.Parallel()
	const (
		runtime = "/run/user/1000/forgeyard/sidecar.sock"
		state   = "/home/ann/.local/state/forgeyard/sidecar.sock"
	)
	ann := []string{"HOME=/home/ann", "XDG_RUNTIME_DIR=/run/user/1000"}
	for name, c := range map[string]struct {
		environ, files []string
		want           string
	}{
		"named":              {append([]string{"FORGEYARD_SOCKET=/s"}, ann...), []string{UnitSocket, runtime}, "/s"},
		"named as nothing":   {append([]string{"FORGEYARD_SOCKET="}, ann...), []string{UnitSocket}, UnitSocket},
		"unit":               {ann, []string{state, runtime, StatusSocket, UnitSocket}, UnitSocket},
		"of a pod":           {ann, []string{state, runtime, StatusSocket}, StatusSocket},
		"own":                {ann, []string{state, runtime}, runtime},
		"own in a container": {[]string{"HOME=/home/ann"}, []string{runtime, state}, state},
		"relative directory": {[]string{"HOME=/home/ann", "XDG_STATE_HOME=state"}, []string{state}, state},
		"none":               {ann, nil, "otherwise"},
		"no environment":     {nil, []string{state}, "otherwise"},
	} {
		require.Equal(t, c.want, on(c.environ, c.files...).Socket("otherwise"), name)
	}
}

func TestOperatorConfigIsTheFirstPlaceThatIsThere(t *testing.T) {
	t.Parallel()
	const dev = "/home/ann/.local/state/forgeyard/dev/operator.yaml"
	ann := []string{"HOME=/home/ann"}
	const own = "/home/ann/.forgeyard.yaml"
	require.Equal(t, "/c", on(append(ann, "FORGEYARD_CONFIG=/c"), own, SystemConfig, dev).OperatorConfig())
	require.Equal(t, own, on(ann, dev, SystemConfig, own).OperatorConfig())
	require.Equal(t, own, on([]string{"USERPROFILE=/home/ann"}, own).OperatorConfig())
	require.Equal(t, SystemConfig, on(ann, dev, SystemConfig).OperatorConfig())
	require.Equal(t, dev, on(ann, dev).OperatorConfig())
	require.Empty(t, on(ann).OperatorConfig())
}

func TestDevNeedsAHome(t *testing.T) {
	t.Parallel()
	dir, err := on([]string{"HOME=/home/ann", "XDG_STATE_HOME=/state"}).Dev()
	require.NoError(t, err)
	require.Equal(t, "/state/forgeyard/dev", dir)
	_, err = on([]string{"HOME=."}).Dev()
	require.ErrorIs(t, err, ErrNoHome)
}
