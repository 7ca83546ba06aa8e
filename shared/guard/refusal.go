package guard

import (
	"errors"
	"fmt"
	"net/http"
)

// The refusals of every guard. errors.Is finds them in the errors of servers and of clients.
var (
	ErrStale     = errors.New("guard: token is stale")
	ErrConflict  = errors.New("guard: token came with another lease")
	ErrNoToken   = errors.New("guard: no fencing token")
	ErrUntrusted = errors.New("guard: token is not believed")
	ErrMalformed = errors.New("guard: token is malformed")
)

// ErrOvertaken is the cause of a cancelled context: a newer holder waits for this write.
var ErrOvertaken = errors.New("guard: a newer holder waits")

// refusalMapping is the code and HTTP status of one of them.
type refusalMapping struct {
	err    error
	code   string
	status int // of HTTP: none that client libraries retry by themselves
}

func refusalMappings() []refusalMapping {
	return []refusalMapping{
		{ErrStale, "stale-epoch", http.StatusPreconditionFailed},
		{ErrConflict, "epoch-conflict", http.StatusPreconditionFailed},
		{ErrNoToken, "no-token", http.StatusPreconditionRequired},
		{ErrUntrusted, "untrusted-token", http.StatusForbidden},
		{ErrMalformed, "bad-request", http.StatusBadRequest},
	}
}

// Code is the word for a refusal in responses, or "" when err is none: then the
// guard itself failed.
func Code(err error) string {
	for _, r := range refusalMappings() {
		if errors.Is(err, r.err) {
			return r.code
		}
	}
	return ""
}

// Refused is the error that a client makes of a response with that code; errors.Is finds the
// refusal in it.
func Refused(code, detail string) error {
	for _, r := range refusalMappings() {
		if r.code == code {
			return fmt.Errorf("%w: %s", r.err, detail)
		}
	}
	return fmt.Errorf("guard: %s: %s", code, detail)
}
