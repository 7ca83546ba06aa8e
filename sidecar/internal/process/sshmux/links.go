package sshmux

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// MakeFolder makes a folder with links to program, for the tools and the clients of OpenSSH that are installed on the
// PATH of env. program must call ExecIfWrapper. Without a link, it does as ChooseFolder.
func MakeFolder(env []string, program string, tools ...string) (Folder, error) {
	links := listLinks(slices.DeleteFunc(readPath(env), isFolderOfRun), program, tools)
	if len(links) == 0 {
		return ChooseFolder(), nil
	}
	dir, err := folderKind.Make(func(dir string) error {
		for name, target := range links {
			if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
				return err
			}
		}
		return Folder(dir).prepareForSockets()
	})
	return Folder(dir), err
}

// listLinks returns the target of each link by its name.
func listLinks(path []string, program string, names []string) map[string]string {
	links := map[string]string{}
	if ssh := findProgram(path, "ssh"); isOpenSSH(ssh) { // a script that starts the next ssh on PATH would start our link again
		links[checkedLink] = ssh
		names = slices.Concat(names, listClients())
	}
	for _, name := range names {
		if findProgram(path, name) != "" {
			links[name] = program
		}
	}
	return links
}

// PutOnPath returns env with the folder first on PATH, if it has links. Call it before the job starts: until then,
// only a link makes the folder.
func (f Folder) PutOnPath(env []string) []string {
	i := findVariable(env, "PATH")
	if i < 0 || !f.exists() {
		return env
	}
	env = slices.Clone(env)
	env[i] = "PATH=" + string(f) + ":" + strings.TrimPrefix(env[i], "PATH=")
	return env
}

// FindWrapped returns the program that the link of this name hides on the PATH of this process, or "".
func FindWrapped(name string) string {
	path := filepath.SplitList(os.Getenv("PATH"))
	return findProgram(listFoldersAfter(path, findLink(path, name)), name)
}

// findLink returns the index of the first folder of a run that has the link, or -1.
func findLink(path []string, name string) int {
	return slices.IndexFunc(path, func(dir string) bool {
		return isFolderOfRun(dir) && findProgram([]string{dir}, name) != ""
	})
}

// listFoldersAfter returns where a wrapper in path[i] searches the real program. What comes before may be a wrapper
// that has called this one. The standard folders are last, because the caller may have cleared PATH.
func listFoldersAfter(path []string, i int) []string {
	rest := slices.DeleteFunc(slices.Clone(path[i+1:]), isFolderOfRun)
	return append(rest, "/usr/local/bin", "/usr/bin", "/bin", "/usr/sbin", "/sbin")
}

func readPath(env []string) []string {
	i := findVariable(env, "PATH")
	if i < 0 {
		return nil
	}
	return filepath.SplitList(strings.TrimPrefix(env[i], "PATH="))
}

// MarkRuns creates a marker file for each run around this process, as far as it may write there. It finds them by
// PATH, and by link, the path through which this process was started.
func MarkRuns(link, marker string) {
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), filepath.Dir(link)) {
		if !isFolderOfRun(dir) {
			continue
		}
		for _, path := range Folder(dir).listMarkerPaths(marker) {
			if file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o600); err == nil {
				file.Close()
			}
		}
	}
}

// HasMarker reports whether a process of the job has called MarkRuns.
func (f Folder) HasMarker(marker string) bool {
	return f != "" && slices.ContainsFunc(f.listMarkerPaths(marker), func(path string) bool {
		_, err := os.Lstat(path)
		return err == nil
	})
}

// listMarkerPaths includes the only folder to which the other users of a job of root can write.
func (f Folder) listMarkerPaths(marker string) []string {
	return []string{filepath.Join(string(f), marker), filepath.Join(string(f), usersFolder, marker)}
}
