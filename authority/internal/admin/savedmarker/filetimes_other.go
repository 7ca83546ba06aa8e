//go:build !linux

package savedmarker

import "fmt"

func readFileTimes(path string) (fileTimes, error) {
	return fileTimes{}, fmt.Errorf("%s may be a copy: only Linux can tell", path)
}
