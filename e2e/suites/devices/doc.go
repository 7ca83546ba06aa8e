// Package devices tests requests for any device with real processes: adb and ser2net behind two
// sidecars, the commands of jobs, and the cost of a request in a large inventory.
package devices
