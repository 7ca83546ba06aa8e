package keeper

import "github.com/forgeyard/concurrency/sidecar/node"

// StallDisk makes every durable write wait until resume is called.
func (k *Keeper) StallDisk() (resume func()) {
	k.disk.busy.Lock()
	return k.disk.busy.Unlock
}

// FailWrites makes every further write fail.
func (k *Keeper) FailWrites(err error) {
	defer k.StallDisk()()
	k.disk.write = func(node.Write) error { return err }
}

// AllowWrites undoes FailWrites.
func (k *Keeper) AllowWrites() {
	defer k.StallDisk()()
	k.disk.write = k.writeCache
}
