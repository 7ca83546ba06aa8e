package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
)

// module has the packages that others can import, by their paths.
type module struct {
	path     string
	packages map[string]*types.Package
}

// loadModule compiles the module in dir, and reads the types that the compiler exports.
func loadModule(dir string) (module, error) {
	m := module{packages: map[string]*types.Package{}}
	public, err := listPackages(dir, `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}} {{.Module.Path}}{{end}}`, "./...")
	if err != nil {
		return m, err
	}
	var paths []string
	for path, of := range public {
		if !strings.Contains(path+"/", "/internal/") {
			m.path, paths = of, append(paths, path)
		}
	}
	if len(paths) == 0 {
		return m, fmt.Errorf("%s has no package that others can import", dir)
	}
	exports, err := listPackages(dir, "{{.ImportPath}} {{.Export}}", append([]string{"-trimpath", "-export", "-deps"}, paths...)...)
	if err != nil {
		return m, err
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for _, path := range paths {
		if m.packages[path], err = compiled.Import(path); err != nil {
			return m, fmt.Errorf("read types of %s: %w", path, err)
		}
	}
	return m, nil
}

// listPackages runs `go list` with a format that prints a key, a space and a value.
func listPackages(dir, format string, args ...string) (map[string]string, error) {
	cmd := exec.Command("go", append([]string{"list", "-f", format}, args...)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list packages in %s: %w", dir, err)
	}
	values := map[string]string{}
	for line := range strings.SplitSeq(string(out), "\n") {
		if key, value, ok := strings.Cut(line, " "); ok {
			values[key] = value
		}
	}
	return values, nil
}
