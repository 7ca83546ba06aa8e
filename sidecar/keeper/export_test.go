package keeper

// StallDisk makes every durable write wait until resume is called.
func (k *Keeper) StallDisk() (resume func()) {
	k.disk.busy.Lock()
	return k.disk.busy.Unlock
}
