package gate

import "strings"

func wasBusy(a answer) bool { return strings.HasPrefix(a.Detail, isBusy) }
