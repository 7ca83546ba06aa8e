package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) != 2:
		return errors.New("usage: apicheck RELEASED-DIR PRESENT-DIR, or apicheck --write FILE")
	case args[0] == "--write":
		return writeFrozenNames(args[1])
	}
	return compareModules(args[0], args[1])
}

const frozenHeader = `# What programs of users can name or use. Once a release has a name, it stays for ever.
# Public packages hand out the types in internal folders that are listed here. Such a type may move, but its members stay.
# "make generate" writes this file, and "make verify" fails if it differs.
`

func writeFrozenNames(file string) error {
	present, err := loadModule(".")
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(frozenHeader+strings.Join(listFrozenNames(present), "\n")+"\n"), 0o644)
}

func compareModules(releasedDir, presentDir string) error {
	released, err := loadModule(releasedDir)
	if err != nil {
		return err
	}
	present, err := loadModule(presentDir)
	if err != nil {
		return err
	}
	if breaks := findBreaks(released, present); len(breaks) > 0 {
		return fmt.Errorf("these changes break importers. Keep the released form, and add the new one beside it:\n%s", strings.Join(breaks, "\n"))
	}
	fmt.Printf("%d packages are compatible\n", len(released.packages))
	return nil
}
