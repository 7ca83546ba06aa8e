package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

func main() {
	root := flag.String("root", ".", "`directory` of the main module")
	into := flag.String("into", "dist", "`directory` to write to; its former content is removed")
	only := flag.String("only", "", "`platforms` to build for, with commas, such as linux/amd64 (default: all)")
	flag.Parse()
	if err := run(*root, *into, *only, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

func run(root, into, only string, out io.Writer) error {
	into, err := filepath.Abs(into)
	if err != nil {
		return err
	}
	targets, err := choose(only)
	if err != nil {
		return err
	}
	if err := os.Chdir(root); err != nil { // the paths in the package files start here
		return err
	}
	if err := errors.Join(os.RemoveAll(into), os.MkdirAll(into, 0o755)); err != nil {
		return err
	}
	bin, err := os.MkdirTemp("", "forgeyard-pack-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(bin)
	for _, t := range targets {
		if err := pack(t, filepath.Join(bin, t.os+"-"+t.arch), into); err != nil {
			return fmt.Errorf("%s/%s: %w", t.os, t.arch, err)
		}
	}
	if err := writeSums(into); err != nil {
		return err
	}
	return report(out, into)
}

// report lists the files in a folder and says how to install the packages among them.
func report(out io.Writer, into string) error {
	if here, err := os.Getwd(); err == nil {
		if short, err := filepath.Rel(here, into); err == nil && filepath.IsLocal(short) {
			into = short
		}
	}
	files, err := os.ReadDir(into)
	if err != nil {
		return err
	}
	arch := ""
	for _, f := range files {
		fmt.Fprintln(out, filepath.Join(into, f.Name()))
		of, isPackage := strings.CutSuffix(f.Name(), ".deb")
		of = of[strings.LastIndex(of, "_")+1:]
		if isPackage && arch != runtime.GOARCH {
			arch = of
		}
	}
	if arch != "" {
		_, err = fmt.Fprintf(out, "\nInstall all three packages on Debian or Ubuntu:\n  apt-get install ./%s\n", filepath.Join(into, "forgeyard*_"+arch+".deb"))
	}
	return err
}

// pack writes everything for one platform.
func pack(t target, bin, into string) error {
	b, err := compile(t, bin)
	if err != nil {
		return err
	}
	if err := writeArchive(b, into); err != nil {
		return err
	}
	if t.os != "linux" {
		return nil
	}
	if t.arch == "arm" { // for the hosts of device labs, which need no image
		return writePackages(b, into)
	}
	return errors.Join(writePackages(b, into), writeImage(b, into))
}

// choose returns the targets that were asked for.
func choose(only string) ([]target, error) {
	if only == "" {
		return targets(), nil
	}
	var out []target
	for _, name := range strings.Split(only, ",") {
		found := false
		for _, t := range targets() {
			if t.os+"/"+t.arch == name {
				out, found = append(out, t), true
			}
		}
		if !found {
			return nil, fmt.Errorf("-only %q: must be among linux/amd64, linux/arm64, linux/arm, darwin/amd64, darwin/arm64 and windows/amd64", name)
		}
	}
	return out, nil
}
