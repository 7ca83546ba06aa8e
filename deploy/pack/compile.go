package main

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// target is a platform and the programs that run on it.
type target struct {
	os, arch string
	programs []string // package paths
}

// targets: daemons run on Linux only, users have other machines too.
func targets() []target {
	const command = "./sidecar/cmd/forgeyard"
	all := []string{command, command + "-supervisor", command + "-enter", "./sidecar/cmd/forgeyard-sidecar", "./authority/cmd/forgeyard-authority"}
	return []target{
		{"linux", "amd64", all},
		{"linux", "arm64", all},
		{"linux", "arm", all},
		{"darwin", "amd64", []string{command}},
		{"darwin", "arm64", []string{command}},
		{"windows", "amd64", []string{command}},
	}
}

// armVersion is that of the oldest Raspberry Pis and of the 32-bit Raspberry Pi OS. Later processors run it too.
const armVersion = "6"

// packageArch is nfpm's name for the architecture. It turns arm6 into Debian's armhf.
func (t target) packageArch() string {
	if t.arch == "arm" {
		return t.arch + armVersion
	}
	return t.arch
}

// build is what was compiled for one target.
type build struct {
	target
	origin
	dir string // has the programs and nothing else
}

// compile builds the programs of t into dir.
func compile(t target, dir string) (build, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return build{}, err
	}
	stamp := "-buildvcs=true"
	if exec.Command("git", "ls-files", "--error-unmatch", "go.mod").Run() != nil {
		stamp = "-buildvcs=false" // a source archive, maybe in another repository, or a checkout of somebody else
	}
	args := append([]string{"build", "-trimpath", stamp, "-ldflags=-s -w", "-o", dir + string(filepath.Separator)}, t.programs...)
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+t.os, "GOARCH="+t.arch, "GOARM="+armVersion)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return build{}, fmt.Errorf("compile: %w", err)
	}
	return readOrigin(build{target: t, dir: dir})
}

// readOrigin reads a program and the list that it embeds, so that packages and programs agree.
func readOrigin(b build) (build, error) {
	programs, err := filepath.Glob(filepath.Join(b.dir, "*"))
	if err != nil || len(programs) == 0 {
		return b, fmt.Errorf("no program in %s: %w", b.dir, err)
	}
	info, err := buildinfo.ReadFile(programs[0])
	if err != nil {
		return b, fmt.Errorf("read version: %w", err)
	}
	listed, err := readListedVersion(releaseList)
	if err != nil {
		return b, err
	}
	b.origin, err = originOf(listed, info)
	return b, err
}
