// Package machine simulates one host: a sidecar with the real core and the real gate, and around them
// clocks, a disk, a journal, a network and jobs.
//
// A process does with the Work of the core what package keeper does. Its uplink, its journal, its
// streams to callers and its jobs follow the packages uplink, journal, localapi and client. They are
// models: a fault in those packages does not show here.
package machine
