package guard_test

import (
	"bufio"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"testing"

	"github.com/forgeyard/concurrency/shared/guard"
)

// FuzzFromHeader: what is believed is whole, and says the same when it is written
// again.
func FuzzFromHeader(f *testing.F) {
	for _, block := range []string{
		"Fencing-Token: 42\r\nFencing-Scope: acme/environment:prod\r\nFencing-Lease: L1",
		"Fencing-Token: 42\r\nFencing-Scope: acme/runner-fleet:big\r\nFencing-Lease: L1\r\nFencing-Slot: 0,3",
		"Fencing-Token: 42\r\nFencing-Token: 43\r\nFencing-Scope: acme/environment:prod\r\nFencing-Lease: L1",
		"Fencing-Token: +42\r\nFencing-Scope: acme/environment:prod\r\nFencing-Lease: L1\r\nFencing-Slot: 3,0",
		"Fencing-Token: 42\r\nFencing-Scope: acme/environment:prod\r\nFencing-Lease: L1\r\nFencing-Further: acme/custom:a;7;L2;0,3;x acme/custom:b;8;L3;;",
	} {
		f.Add(block)
	}
	f.Fuzz(func(t *testing.T, block string) {
		in, err := textproto.NewReader(bufio.NewReader(strings.NewReader(block + "\r\n\r\n"))).ReadMIMEHeader()
		if err != nil {
			return
		}
		tokens, _ := guard.ReadTokens(http.Header(in)) // an error comes without tokens
		for _, token := range tokens {
			if len(token.Keys) == 0 || token.Mark.Epoch == 0 || token.Mark.Lease == "" {
				t.Fatalf("%q: %v is no token", block, token)
			}
		}
		keys, mark, err := guard.FromHeader(http.Header(in))
		if err != nil {
			return
		}
		for i, k := range keys {
			if k.Scope != keys[0].Scope || i > 0 && k.Slot <= keys[i-1].Slot {
				t.Fatalf("%q: %v are no slots of one lease", block, keys)
			}
		}
		again := http.Header{}
		guard.SetHeader(again, keys, mark)
		keysAgain, markAgain, err := guard.FromHeader(again)
		if err != nil || markAgain != mark || !slices.Equal(keysAgain, keys) {
			t.Fatalf("%q: %v %v, written and read again %v %v: %v", block, keys, mark, keysAgain, markAgain, err)
		}
	})
}
