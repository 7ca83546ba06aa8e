package supervise

import "os"

// OwnCgroup is the directory of this process' cgroup.
func OwnCgroup() (string, error) { return ownCgroupDir() }

// InnerAfter is Inner after signals that came before it could start the command.
func InnerAfter(outer int, s Spec, early ...os.Signal) (int, error) {
	signals := make(chan os.Signal, len(early))
	for _, one := range early {
		signals <- one
	}
	return runInner(outer, s, signals)
}
