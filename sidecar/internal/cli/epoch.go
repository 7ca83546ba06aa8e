package cli

import (
	"errors"
	"strconv"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// ParseEpoch reads the value of a flag that takes an epoch, in its long or its short form.
func ParseEpoch(text string) (uint64, error) {
	text = usertext.Term(text)
	if long, err := strconv.ParseUint(text, 10, 64); err == nil {
		return long, nil
	}
	short, err := epoch.ParseTyped(text)
	if err != nil {
		return 0, errors.New("must be an epoch, as `forgeyard explain` shows it: the long number, or generation and counter such as 101038.15")
	}
	return uint64(short), nil
}
