package objstate

// Sidecar is per-key data that an operator derives from its tables and keeps outside them. It is
// not checkpointed: the operator rebuilds it when an evicted key is loaded again.
type Sidecar interface {
	// Bytes returns the memory used for all keys.
	Bytes() int64
	// Forget is called when the key of a slot is evicted.
	Forget(slot uint32)
}

// AddSidecar charges b to the store's memory limit and notifies it of evictions.
func (k *Keys) AddSidecar(b Sidecar) { k.sidecars = append(k.sidecars, b) }
