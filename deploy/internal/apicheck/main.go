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

func run(dirs []string) error {
	if len(dirs) != 2 {
		return errors.New("usage: apicheck RELEASED-DIR PRESENT-DIR")
	}
	released, err := loadModule(dirs[0])
	if err != nil {
		return err
	}
	present, err := loadModule(dirs[1])
	if err != nil {
		return err
	}
	if breaks := findBreaks(released, present); len(breaks) > 0 {
		return fmt.Errorf("these changes break importers. Keep the released form, and add the new one beside it:\n%s", strings.Join(breaks, "\n"))
	}
	fmt.Printf("%d packages are compatible\n", len(released.packages))
	return nil
}
