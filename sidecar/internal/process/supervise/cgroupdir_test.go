package supervise

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCgroupDirIsFoundInEveryLayout(t *testing.T) {
	t.Parallel()
	const (
		v1      = "31 30 0:27 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n"
		unified = "25 24 0:23 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
		hybrid  = v1 + "42 32 0:39 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw\n"
		part    = "25 24 0:23 /machine.slice/ci /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"
	)
	for name, c := range map[string]struct{ mounts, groups, dir string }{
		"unified":                      {unified, "0::/user.slice/user@1000.service/app.slice/job\n", "/sys/fs/cgroup/user.slice/user@1000.service/app.slice/job"},
		"hybrid":                       {hybrid, "4:memory:/a\n0::/b\n", "/sys/fs/cgroup/unified/b"},
		"root of a container":          {unified, "0::/\n", "/sys/fs/cgroup"},
		"part of the tree is mounted":  {part, "0::/machine.slice/ci/job\n", "/sys/fs/cgroup/job"},
		"another part is mounted":      {part, "0::/user.slice\n", ""},
		"outside of its own namespace": {unified, "0::/../other\n", ""},
		"version 1 alone":              {v1, "4:memory:/a\n0::/\n", ""},
		"none":                         {"", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, err := findCgroupDir(c.mounts, c.groups)
			require.Equal(t, c.dir, dir)
			if c.dir == "" {
				require.ErrorIs(t, err, errNoCgroup)
			}
		})
	}
}
