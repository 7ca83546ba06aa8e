package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// entry is a file of an archive.
type entry struct {
	name, source string
	mode         int64
}

// writeArchive packs the programs with the licence: a zip file for Windows, else a
// compressed tar file. Linux also gets the systemd units, the drop-in and the AppArmor profile.
func writeArchive(b build, into string) error {
	programs, err := os.ReadDir(b.dir)
	if err != nil {
		return err
	}
	entries := []entry{{"LICENSE", "LICENSE", 0o644}}
	for _, p := range programs {
		entries = append(entries, entry{p.Name(), filepath.Join(b.dir, p.Name()), 0o755})
	}
	if b.os == "linux" {
		for _, file := range []string{"forgeyard-authority.service", "forgeyard-sidecar.service", "devices.conf"} {
			entries = append(entries, entry{"systemd/" + file, "deploy/systemd/" + file, 0o644})
		}
		entries = append(entries, entry{"apparmor/forgeyard", "deploy/apparmor/forgeyard", 0o644})
	}
	name := filepath.Join(into, "forgeyard-"+b.os+"-"+b.arch)
	if b.os == "windows" {
		return toFile(name+".zip", func(w io.Writer) error { return writeZip(w, b, entries) })
	}
	return toFile(name+".tar.gz", func(w io.Writer) error {
		packed := gzip.NewWriter(w)
		return errors.Join(writeTar(packed, b, entries), packed.Close())
	})
}

// toFile creates a file and reports the error of its end too.
func toFile(path string, write func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}

func writeTar(w io.Writer, b build, entries []entry) error {
	out := tar.NewWriter(w)
	for _, e := range entries {
		data, err := os.ReadFile(e.source)
		if err != nil {
			return err
		}
		h := &tar.Header{Typeflag: tar.TypeReg, Name: e.name, Mode: e.mode, Size: int64(len(data)), ModTime: b.at}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := out.Write(data); err != nil {
			return err
		}
	}
	return out.Close()
}

func writeZip(w io.Writer, b build, entries []entry) error {
	out := zip.NewWriter(w)
	for _, e := range entries {
		data, err := os.ReadFile(e.source)
		if err != nil {
			return err
		}
		f, err := out.CreateHeader(&zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: b.at})
		if err != nil {
			return err
		}
		if _, err := f.Write(data); err != nil {
			return err
		}
	}
	return out.Close()
}
