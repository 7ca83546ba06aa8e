// Package resethooks tells which scopes have a reset hook on some node.
//
// A node declares its hooks when it registers, and the store keeps them with the node. Each replica has a
// [Registry] with a copy, because every decision under `on_unclean_end: clean` needs the answer. The copy has
// the registrations at this replica at once. It has all other changes after the next sweep.
//
// A hook counts whether or not its node is connected: the devices of a host that reboots must stay closed.
// It counts only for scopes that its node may reset. Of the hooks of one node, the first that matches decides.
package resethooks
