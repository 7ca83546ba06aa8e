package pgtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// Copy is a copy of a server's files that PutBack restores. Its files are removed with
// those of the server.
type Copy struct{ dir string }

// Snapshot copies the files while the server is paused, as a snapshot of its disk does.
func (s *Server) Snapshot(ctx context.Context) (Copy, error) {
	c, err := s.newCopy()
	if err != nil {
		return c, err
	}
	s.Signal(syscall.SIGSTOP)
	defer s.Signal(syscall.SIGCONT)
	return c, s.copyFiles(ctx, s.dataDir(), c.dir)
}

// Backup takes a base backup with all the WAL that it needs.
func (s *Server) Backup(ctx context.Context) (Copy, error) {
	c, err := s.newCopy()
	if err != nil {
		return c, err
	}
	return c, s.runPostgresCommand(ctx, "pg_basebackup", "-D", c.dir, "-h", s.Dir, "-p", strconv.Itoa(s.Port), "-U", "postgres", "-X", "stream", "-c", "fast", "--no-sync")
}

// PutBack restores a copy: it kills the server and starts it on a copy of before. With archive it recovers as
// from an archive, which has nothing more: the file recovery.signal is there.
func (s *Server) PutBack(ctx context.Context, c Copy, archive bool) error {
	s.Kill()
	if err := errors.Join(os.RemoveAll(s.dataDir()), s.copyFiles(ctx, c.dir, s.dataDir())); err != nil {
		return fmt.Errorf("pgtest: put back: %w", err)
	}
	if err := os.Remove(filepath.Join(s.dataDir(), "postmaster.pid")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("pgtest: put back: %w", err)
	}
	if archive {
		if err := s.configureArchiveRecovery(); err != nil {
			return fmt.Errorf("pgtest: put back: %w", err)
		}
	}
	if err := s.Start(ctx); err != nil {
		return err
	}
	// An archive recovery accepts readers before it has ended.
	return s.awaitReady(ctx, s.URL("postgres")+"&target_session_attrs=read-write")
}

func (s *Server) configureArchiveRecovery() error {
	f, err := os.OpenFile(filepath.Join(s.dataDir(), "postgresql.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString("restore_command = 'false'\n")
	return errors.Join(err, f.Close(), os.WriteFile(filepath.Join(s.dataDir(), "recovery.signal"), nil, 0o644))
}

func (s *Server) newCopy() (Copy, error) {
	dir, err := os.MkdirTemp(s.Dir, "copy-")
	if err != nil {
		return Copy{}, fmt.Errorf("pgtest: copy: %w", err)
	}
	return Copy{dir: filepath.Join(dir, "data")}, s.chownToServerUser(dir)
}

// chownToServerUser passes a directory to the user that the server runs as.
func (s *Server) chownToServerUser(dir string) error {
	if s.cred == nil {
		return nil
	}
	return os.Chown(dir, int(s.cred.Uid), int(s.cred.Gid))
}

func (s *Server) copyFiles(ctx context.Context, from, to string) error {
	cmd := s.newPostgresCommand(ctx, "cp", "-a", from, to)
	cmd.Path = "/bin/cp"
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}

// Remove deletes the copy.
func (c Copy) Remove() error { return os.RemoveAll(filepath.Dir(c.dir)) }
