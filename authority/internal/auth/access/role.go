package access

import (
	"errors"
	"fmt"
)

// Role is one right.
type Role string

// The roles. docs/operate/roles.md says what each one allows.
const (
	Read              Role = "concurrency.read"
	Acquire           Role = "concurrency.acquire"
	ManageReservation Role = "concurrency.reservation.manage"
	ForceRelease      Role = "concurrency.force_release"
	Admin             Role = "concurrency.admin"
)

// Roles lists every role.
func Roles() []Role { return []Role{Read, Acquire, ManageReservation, ForceRelease, Admin} }

var (
	// ErrUnauthenticated says that there is no token, or not one of ours.
	ErrUnauthenticated = errors.New("access: bearer token missing or unknown")
	// ErrDenied says that the caller lacks a role.
	ErrDenied = errors.New("access: denied")
)

// DeniedError names the role that a user lacks. It matches ErrDenied.
type DeniedError struct {
	Operator string
	Role     Role
	On       string // a scope or pattern; empty: the user has the role nowhere
}

// Error implements error.
func (e *DeniedError) Error() string {
	text := fmt.Sprintf("%v: %s lacks the role %s", ErrDenied, e.Operator, e.Role)
	switch e.On {
	case "":
		return text
	case AllTenants:
		return text + " on all tenants"
	}
	return text + " on " + e.On
}

// Unwrap returns ErrDenied.
func (e *DeniedError) Unwrap() error { return ErrDenied }
