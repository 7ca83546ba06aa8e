package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestSiteKeyMakesRotatesAndRetires(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "site.pem")
	step := func(keys int, args ...string) (code string) {
		var out bytes.Buffer
		require.NoError(t, run(t.Context(), append([]string{"site-key", path}, args...), nil, &out))
		require.Equal(t, keys, strings.Count(secret(t, path), "BEGIN PRIVATE KEY"))
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
		return regexp.MustCompile(`\w{8}-\w{8}-\w{8}`).FindString(out.String())
	}
	first := step(1, "--user", currentUser(t))
	require.ErrorContains(t, run(t.Context(), []string{"site-key", path, "--user", currentUser(t)}, nil, io.Discard), "is not replaced")
	require.Equal(t, first, step(1, "--retire"), "the only key stays")
	second := step(2, "--rotate")
	require.NotEqual(t, first, second)
	require.ErrorContains(t, run(t.Context(), []string{"site-key", path, "--rotate"}, nil, io.Discard), "use --retire first")
	require.Equal(t, second, step(1, "--retire"))
}

func TestCheckConfigNamesWhatIsWrongWithASite(t *testing.T) {
	t.Parallel()
	dir, _ := initialised(t, "--site", "east")
	config, many := filepath.Join(dir, "authority.yaml"), filepath.Join(dir, "many.pem")
	require.NoError(t, os.WriteFile(many, []byte(strings.Repeat(secret(t, dir+"/site.pem")+"\n", 5)), 0o600))
	_, err := check(t, nil, "-c", config)
	require.NoError(t, err)
	for setting, want := range map[string]string{
		"NAME=East":        `site.name: "East": must be 1 to 63 of a-z`,
		"DOWN_FOR=9s":      "site.down_for: 9s: must be at least 10s",
		"KEY_FILE=" + many: "holds 5 keys: must hold at most 4",

		"KEY_FILE=" + dir + "/server-key.pem": "must be an Ed25519 key",
		"CA_FILE=" + dir + "/missing.pem":     "site.ca_file",
	} {
		_, err := check(t, []string{"FORGEYARD_AUTHORITY_SITE_" + setting}, "-c", config)
		require.ErrorContains(t, err, want)
	}
}

func TestDevStaysTheSiteThatItWas(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.ErrorContains(t, run(t.Context(), []string{"dev", "--data-dir", dir, "--site", "East"}, nil, io.Discard), `--site "East": must be`)
	start := func(args ...string) *pb.ListSitesResponse {
		r, stop := startDev(t, dir, args...)
		got, err := pb.NewSiteServiceClient(operatorClient(t, r)).ListSites(t.Context(), &pb.ListSitesRequest{}, grpc.PerRPCCredentials(bearer(secret(t, r.AdminTokenFile))))
		require.NoError(t, err)
		require.NoError(t, stop())
		return got
	}
	first, second := start("--site", "east"), start()
	require.Equal(t, "east", second.GetName())
	require.Equal(t, first.GetCode(), second.GetCode())
}
