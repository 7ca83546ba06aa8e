package authority

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"

	"github.com/forgeyard/concurrency/shared/places"
)

// devAddresses are what the AddressesFile holds, which outlasts a stop.
type devAddresses struct {
	Addresses           // that every start prefers
	Instead   Addresses `json:"instead,omitzero"` // of the last start, where another process had a preferred one
}

// fieldPointers returns the addresses for sidecars, operators and metrics, to be changed.
func (a *Addresses) fieldPointers() []*string { return []*string{&a.Nodes, &a.People, &a.Ops} }

// Former returns the addresses of earlier starts for Prefer, so that sidecars and operators
// find the authority after a restart. Call it before Announce. An address that a flag
// names, such as listen-nodes, has no former one.
func (d *Dev) Former(flagged func(name string) bool) ([]Addresses, error) {
	text, err := os.ReadFile(d.pathInDir(places.AddressesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var kept devAddresses
	if err == nil {
		err = json.Unmarshal(text, &kept)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s, the addresses of the last start: %w", d.pathInDir(places.AddressesFile), err)
	}
	for i, flag := range []string{"listen-nodes", "listen-people", "listen-ops"} {
		if flagged(flag) {
			*kept.fieldPointers()[i], *kept.Instead.fieldPointers()[i] = "", ""
		}
	}
	d.former = kept.Addresses
	return []Addresses{kept.Addresses, kept.Instead}, nil
}

// saveAddresses writes the addresses for the next start. A preferred address that another
// process has now stays preferred, because sidecars still try it.
func (d *Dev) saveAddresses(at Addresses) error {
	next := devAddresses{Addresses: at}
	for i, former := range d.former.fieldPointers() {
		now := *at.fieldPointers()[i]
		host, _, err := net.SplitHostPort(now)
		if err == nil && now != *former && reusableAddress(net.JoinHostPort(host, "0"), *former) != "" {
			*next.fieldPointers()[i], *next.Instead.fieldPointers()[i] = *former, now
		}
	}
	return writeJSON(d.pathInDir(places.AddressesFile), next)
}
