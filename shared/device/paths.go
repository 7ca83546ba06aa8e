package device

import "strings"

// Paths returns the values that are absolute paths. On a node they may name the local ports of the device.
func (l Labels) Paths() (paths []string) {
	for _, value := range l.All() {
		if strings.HasPrefix(value, "/") {
			paths = append(paths, value)
		}
	}
	return paths
}
