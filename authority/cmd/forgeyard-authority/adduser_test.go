package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func TestAddUserOnlyInsertsLines(t *testing.T) {
	t.Parallel()
	dir, _ := initialised(t)
	fromInit := readText(t, filepath.Join(dir, "authority.yaml"))
	for layout, before := range map[string]string{
		"init":       fromInit,
		"keys after": fromInit + "\n# more\nlog: {level: warn}",
		"CRLF":       strings.ReplaceAll(fromInit, "\n", "\r\n"),
		"no indent":  "people:\n tokens:\n -\n   name: a\n   sha256: " + strings.Repeat("a", 64) + "\n   tenants: [acme]\n",
	} {
		config, tokenFile := filepath.Join(t.TempDir(), "a.yaml"), filepath.Join(t.TempDir(), "kim.token")
		require.NoError(t, os.WriteFile(config, []byte(before), 0o600))
		var out bytes.Buffer
		require.NoError(t, run(t.Context(), []string{"add-user", "kim: #1", "-c", config, "--role", "read,concurrency.acquire", "--tenant", "*", "--token-file", tokenFile}, nil, &out), layout)
		require.Equal(t, before, regexp.MustCompile(` *- name: 'kim: #1'\n(.*\n){3}`).ReplaceAllString(readText(t, config), ""), layout)

		cfg, token := authority.DefaultConfig(), secret(t, tokenFile)
		require.NoError(t, conffile.Load(&cfg, conffile.Sources{Path: config}), layout)
		users, err := access.NewUsers(cfg.Operators.Tokens)
		require.NoError(t, err, layout)
		kim, err := users.Authenticate("Bearer " + token)
		require.NoError(t, err, layout)
		require.Equal(t, "kim: #1", kim.Name)
		require.Equal(t, []access.Role{access.Read, access.Acquire}, kim.Roles)
		require.Equal(t, []string{"*"}, kim.Tenants)
		require.NotContains(t, out.String()+readText(t, config), token)
		for _, file := range []string{config, tokenFile} {
			info, err := os.Stat(file)
			require.NoError(t, err)
			require.Equal(t, os.FileMode(0o600), info.Mode(), file)
		}
	}
}

func TestAddUserChangesNothingAfterAMistake(t *testing.T) {
	t.Parallel()
	dir, _ := initialised(t)
	config := filepath.Join(dir, "authority.yaml")
	flow := filepath.Join(dir, "flow.yaml")
	tokenFile := filepath.Join(dir, "kim.token")
	require.NoError(t, os.WriteFile(flow, []byte("people: {tokens: [{name: a}]}\n"), 0o600))
	before := readText(t, config) + readText(t, flow) + readText(t, dir+"/admin.token")
	for want, c := range map[string]struct {
		args []string
		code int
	}{
		`--role "root": must be one of read, `: {[]string{"kim", "--role", "root"}, 2},
		`--tenant "Acme Corp": must be`:        {[]string{"kim", "--tenant", "Acme Corp"}, 2},
		"must not be empty":                    {[]string{" "}, 2},
		`NAME "admin ": must be visible`:       {[]string{"admin "}, 2},
		`NAME "a\nb": must be visible`:         {[]string{"a\nb"}, 2},
		"the token is never printed":           {[]string{"kim", "--token-file", "-"}, 2},
		"received 0. Usage":                    {nil, 2},
		"unknown flag":                         {[]string{"kim", "--roles", "read"}, 2},
		`user "admin" has a token already`:     {[]string{"admin"}, 1},
		"exists, and is not overwritten":       {[]string{"kim", "--token-file", dir + "/admin.token"}, 1},
		"must be a list in block style":        {[]string{"kim", "-c", flow}, 1},
	} {
		err := run(t.Context(), append([]string{"add-user", "-c", config, "--role", "read", "--tenant", "acme", "--token-file", tokenFile}, c.args...), nil, io.Discard)
		require.ErrorContains(t, err, want)
		require.Equal(t, c.code, cmdline.ExitCode(err), want)
		require.Equal(t, before, readText(t, config)+readText(t, flow)+readText(t, dir+"/admin.token"))
		require.NoFileExists(t, tokenFile)
	}
}

func TestAddUser_WritesTheWholeFileOfAnOperator(t *testing.T) {
	dir, _ := initialised(t, "--host", "*.example.com,2001:db8::7")
	config := dir + "/authority.yaml"
	require.NoError(t, os.WriteFile(config, []byte(strings.Replace(readText(t, config), ":7401", ":8401", 1)), 0o600))
	_, err := ca(t, "rotate", "-c", config)
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	addUser := func(name string) (string, error) {
		var out bytes.Buffer
		err := run(t.Context(), []string{"add-user", name, "-c", config, "--role", "read", "--tenant", "acme"}, nil, &out)
		return out.String(), err
	}

	out, err := addUser("kim")
	require.NoError(t, err)
	var file struct {
		Address string `config:"address"`
		Token   string `config:"token"`
		CA      string `config:"ca_pem"`
	}
	require.NoError(t, conffile.Load(&file, conffile.Sources{Path: "kim.yaml"}))
	require.Equal(t, "[2001:db8::7]:8401", file.Address)
	require.Equal(t, readText(t, dir+"/ca.pem"), file.CA, "both CAs of the rotation")
	require.Contains(t, readText(t, config), fmt.Sprintf("%x", access.Hash(file.Token)))
	require.Contains(t, out, "dashboard, open https://[2001:db8::7]:8401 ")
	require.NotContains(t, out, file.Token)
	info, err := os.Stat("kim.yaml")
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	require.NoError(t, os.Rename("kim.yaml", "ada.yaml"))
	before := readText(t, config)
	for name, want := range map[string]string{"ada": "ada.yaml exists, and is not overwritten", "../bob": "cannot name a file", "kim": "has a token already"} {
		_, err = addUser(name)
		require.ErrorContains(t, err, want)
		require.Equal(t, before, readText(t, config))
	}
	require.NoFileExists(t, "kim.yaml")
}

func TestAddUser_GivesTheFileToTheCallerOfSudo(t *testing.T) {
	exectest.NeedRoot(t, "to give a file to another user")
	dir, _ := initialised(t)
	t.Chdir(t.TempDir())
	args := []string{"add-user", "kim", "-c", filepath.Join(dir, "authority.yaml"), "--role", "read", "--tenant", "acme"}
	require.NoError(t, run(t.Context(), args, []string{"SUDO_UID=64321"}, io.Discard))
	info, err := os.Stat("kim.yaml")
	require.NoError(t, err)
	require.EqualValues(t, 64321, info.Sys().(*syscall.Stat_t).Uid)
	require.Equal(t, os.FileMode(0o600), info.Mode())
}
