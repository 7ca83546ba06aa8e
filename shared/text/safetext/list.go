package safetext

import (
	"fmt"
	"strings"
)

// JoinFirst joins the first n items, and counts the others: "a, b, and 7 more".
func JoinFirst(items []string, n int, separator string) string {
	if more := len(items) - n; more > 0 {
		items = append(items[:n:n], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(items, separator)
}
