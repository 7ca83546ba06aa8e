package chaos_test

import (
	"fmt"
	"net"
	"os/exec"
	"strings"

	"github.com/forgeyard/concurrency/e2e/relay"
)

// dropPackets drops packets between the node and its ways to the authorities.
func (n *node) dropPackets(kind string) error {
	table := "cut_" + n.name[len(n.name)-1:]
	rules := []string{"add table ip " + table, "add chain ip " + table + " in { type filter hook input priority 0 ; }"}
	for _, p := range n.paths {
		port := portOf(p)
		if kind != "drop-from" {
			rules = append(rules, "add rule ip "+table+" in tcp dport "+port+" drop")
		}
		if kind != "drop-to" {
			rules = append(rules, "add rule ip "+table+" in tcp sport "+port+" drop")
		}
	}
	return runNft(rules...)
}

func (n *node) stopDroppingPackets() error {
	return runNft("delete table ip cut_" + n.name[len(n.name)-1:])
}

// dropOpenConnections drops the packets of all connections to the relays that are open now. New connections
// work. A firewall that has lost its table does the same: it sends no RST, and knows only
// connections whose first packet it has seen.
func dropOpenConnections(relays ...*relay.Relay) error {
	var rules []string
	for _, r := range relays {
		port := portOf(r)
		table := "ip dead_" + port
		rules = append(rules, "add table "+table, "add chain "+table+" in { type filter hook input priority 0 ; }",
			"add rule "+table+" in tcp dport "+port+" tcp flags & (syn | ack) == syn ct mark set 1",
			"add rule "+table+" in tcp dport "+port+" ct mark != 1 drop",
			"add rule "+table+" in tcp sport "+port+" ct mark != 1 drop")
	}
	return runNft(rules...)
}

// stopForgetting ends forget. Connections that nobody has closed meanwhile work again.
func stopForgetting(relays ...*relay.Relay) error {
	var rules []string
	for _, r := range relays {
		rules = append(rules, "delete table ip dead_"+portOf(r))
	}
	return runNft(rules...)
}

// runNft runs commands as one transaction.
func runNft(commands ...string) error {
	if out, err := exec.Command("nft", strings.Join(commands, "; ")).CombinedOutput(); err != nil {
		return fmt.Errorf("nft %s: %w: %s", commands, err, out)
	}
	return nil
}

func portOf(r *relay.Relay) string {
	_, port, _ := net.SplitHostPort(r.Addr) // it is the address of a listener
	return port
}
