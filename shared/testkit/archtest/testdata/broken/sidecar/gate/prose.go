package gate

import (
	"regexp"
	"strconv"
	"strings"
)

const isBusy = "the scope is busy"

type answer struct{ Reason, Detail, EndDetail, Scope string }

func decide(a answer, err error, busy *regexp.Regexp) {
	_ = strings.HasPrefix(a.Detail, isBusy)
	_ = strings.Contains(strings.ToLower(err.Error()), "closed")
	_ = busy.MatchString(a.EndDetail)
	_ = a.Reason == "token "+a.Scope
	text := a.Detail
	_ = text != isBusy
	_, _ = strconv.Atoi(strings.TrimPrefix(a.Reason, "status "))
	switch a.Detail {
	case isBusy:
	}
	_ = a.Reason == "busy" || a.Detail == "" || strings.HasPrefix(a.Scope, "acme/")
	_ = strings.TrimSuffix(a.Detail, ".")
}

type place struct{ Parked, parked, Reason, Cause string }

func compare(a, b place, NoReason string) {
	_ = a.Parked != b.parked
	_ = a.Reason == b.Reason
	_ = a.Reason == NoReason || a.Cause == b.Cause
}
