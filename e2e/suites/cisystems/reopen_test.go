package cisystems_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// The patterns that init writes must match the names that convert prints.
func TestInit_GivesItsTimeToConvertedDeployments(t *testing.T) {
	t.Parallel()
	s := &site{Stack: fixture.New(t), t: t}
	dir := t.TempDir()
	s.runProgram("forgeyard-authority", "init", "--dir", dir, "--data-dir", filepath.Join(dir, "data"),
		"--host", "localhost", "--user", strconv.Itoa(os.Getuid()), "--reopen-after", "5m")
	cfg := authority.DefaultConfig()
	require.NoError(t, conffile.Load(&cfg, conffile.Sources{Path: filepath.Join(dir, "authority.yaml")}))
	cfg.Policy.Rules = append(cfg.Policy.Rules, policy.Rule{Match: "*prod", OnUncleanEnd: lease.ReconcileAfter})
	findPolicy := func(name string) lease.Policy {
		parsed, err := scope.Parse(name)
		require.NoError(t, err)
		return cfg.Policy.Find(parsed).Policy
	}
	convertName := func(system, group string) string {
		return strings.TrimSpace(string(s.runProgram("forgeyard", "convert", "scope", "acme", system, "group", "acme/shop", group)))
	}

	for _, system := range []string{"github", "gitlab", "buildkite", "azure", "jenkins"} {
		deployment := findPolicy(convertName(system, "prod"))
		require.Equal(t, 5*time.Minute, deployment.ReopenAfter, system)
		require.True(t, deployment.TimesInterruptions(), system)

		tests := findPolicy(convertName(system, "tests"))
		require.Equal(t, lease.FreeAfter, tests.OnUncleanEnd, system)
		require.False(t, tests.AllowsTimedBlocks(), system)
	}
	for _, name := range []string{"acme/migration:prod", "acme/custom:prod", "acme/workflow-group:prod"} {
		require.Zero(t, findPolicy(name).ReopenAfter, name)
	}
}
