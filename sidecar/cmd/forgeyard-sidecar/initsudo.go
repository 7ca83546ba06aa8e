package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
)

// readSudoList returns "" for a missing list, and rejects one that forgeyard-enter would ignore.
func readSudoList() (string, error) {
	text, err := sudolist.Read()
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return text, nil
	}
	return "", fmt.Errorf("--allow-sudo: %w. Otherwise fenced jobs ignore the list. Correct that, and repeat the command as root", err)
}

// allowSudo adds the user with that name to the list, unless it is there, and prints the risk.
func allowSudo(ctx context.Context, out io.Writer, name string) error {
	uid, err := lookupUserID(ctx, name)
	if err != nil {
		return err
	}
	text, err := readSudoList()
	if err != nil {
		return err
	}
	if err := sudolist.CheckLines(text); err != nil {
		fmt.Fprintf(out, "Warning: %v.\n", err)
	}
	if !sudolist.Contains(text, uid) {
		if text != "" && !strings.HasSuffix(text, "\n") {
			text += "\n"
		}
		text += fmt.Sprintf("%d # %s\n", uid, name)
	}
	if err := writeSudoList(text); err != nil {
		return fmt.Errorf("--allow-sudo: %s is not listed: %w. Run this command as root", name, err)
	}
	fmt.Fprintf(out, "Fenced jobs of %s may use sudo, because %s lists that user.\n", name, sudolist.Path)
	fmt.Fprintf(out, "Warning: %s controls the network of such a job, so this can give it root where sudo, or a command that sudo allows, trusts the network.\n\n", name)
	return nil
}

// writeSudoList lets every user read the list, whatever the umask: forgeyard-enter reads it as its caller.
func writeSudoList(text string) error {
	err := os.Mkdir(packagedDir, 0o755)
	if err == nil {
		err = os.Chmod(packagedDir, 0o755)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.Write(sudolist.Path, []byte(text), 0o644)
}
