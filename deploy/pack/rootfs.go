package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const authorityData = "/var/lib/forgeyard-authority"

// rootFS is the file system of the image, as a tar file.
type rootFS struct {
	build build
	out   *tar.Writer
	err   error // the first one; later calls do nothing
}

// rootFiles has the programs, the directories that they write to, and what the Go
// library reads: certificates and the name of the user. Times are shown in UTC.
func rootFiles(b build) ([]byte, error) {
	var content bytes.Buffer
	fs := &rootFS{build: b, out: tar.NewWriter(&content)}
	for _, dir := range []string{"etc", "etc/forgeyard", "etc/ssl", "etc/ssl/certs", "run", "usr", "usr/bin", "var", "var/lib"} {
		fs.dir(dir, 0o755, 0)
	}
	fs.dir("tmp", 0o1777, 0)
	data := authorityData[1:]
	for _, dir := range []string{data, data + "/store", data + "/memory", "var/lib/forgeyard-sidecar", "run/forgeyard-sidecar"} {
		fs.dir(dir, 0o700, user)
	}
	fs.file("etc/passwd", 0o644, fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nforgeyard:x:%d:%d::/:/sbin/nologin\n", user, user))
	fs.file("etc/group", 0o644, fmt.Appendf(nil, "root:x:0:\nforgeyard:x:%d:\n", user))
	fs.file("etc/ssl/certs/ca-certificates.crt", 0o644, publicRoots())
	programs, err := os.ReadDir(b.dir)
	if err != nil {
		return nil, err
	}
	for _, p := range programs {
		text, err := os.ReadFile(filepath.Join(b.dir, p.Name()))
		if err != nil {
			return nil, err
		}
		fs.file("usr/bin/"+p.Name(), 0o755, text)
	}
	if fs.err == nil {
		fs.err = fs.out.Close()
	}
	return content.Bytes(), fs.err
}

func (f *rootFS) dir(name string, mode int64, owner int) {
	f.add(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: mode, Uid: owner, Gid: owner}, nil)
}

func (f *rootFS) file(name string, mode int64, text []byte) {
	f.add(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: int64(len(text))}, text)
}

func (f *rootFS) add(h *tar.Header, text []byte) {
	if f.err != nil {
		return
	}
	h.ModTime = f.build.at
	f.err = f.out.WriteHeader(h)
	if f.err == nil {
		_, f.err = f.out.Write(text)
	}
}

// publicRoots are the authorities that browsers trust, for providers on the internet.
// A file cannot say that one is trusted for a part of its certificates only: those
// are left out.
func publicRoots() []byte {
	var out []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return out
}
