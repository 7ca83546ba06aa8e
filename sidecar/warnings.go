package sidecar

import (
	"errors"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/journal"
)

// formatWarnings returns what operators must know about this sidecar, or an empty string.
func (s *Sidecar) formatWarnings() string {
	var all []string
	switch err := s.journal.Err(); {
	case errors.Is(err, journal.ErrFull):
		all = append(all, fmt.Sprintf("the disk of %s is full: every change is refused until there is space", s.cfg.DataDir))
	case err != nil:
		all = append(all, fmt.Sprintf("every change is refused until the sidecar is restarted: %v", err))
	default:
		if err := s.checkDiskSpace(); err != nil {
			all = append(all, err.Error())
		}
	}
	if text := s.watchdogCheck.warningText(); text != "" {
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}
