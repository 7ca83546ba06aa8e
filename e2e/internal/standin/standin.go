package standin

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// BuildGitLabRunner builds that stand-in into a folder, and returns its path.
func BuildGitLabRunner(dir string) (string, error) {
	program := filepath.Join(dir, "gitlab-runner")
	if out, err := exec.Command("go", "build", "-o", program, "../../internal/gitlabrunner").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the stand-in for GitLab: %w: %s", err, out)
	}
	return program, nil
}

// Inputs are those of one use of the Action or the component.
type Inputs map[string]string

// WorkerArgs returns the arguments of Node.js for GitHub's stand-in. Append the scripts of the steps. Each use of the
// Action in the folder gets the defaults of its action.yml.
func WorkerArgs(t testing.TB, folder string, uses []Inputs) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(folder, "action.yml"))
	require.NoError(t, err)
	var action struct {
		Inputs map[string]struct{ Default string }
	}
	require.NoError(t, yaml.Unmarshal(text, &action))
	complete := []Inputs{}
	for _, given := range uses {
		all := Inputs{}
		for name, input := range action.Inputs {
			all[name] = input.Default
		}
		maps.Copy(all, given)
		require.Len(t, all, len(action.Inputs), "action.yml lacks one of %v", given)
		complete = append(complete, all)
	}
	encoded, err := json.Marshal(complete)
	require.NoError(t, err)
	worker, err := filepath.Abs("../runners/testdata/worker.mjs")
	require.NoError(t, err)
	return []string{worker, folder, string(encoded)}
}
