package objstate

// Sidecar is memory that an operator has for each key besides its tables. When a key is read again, the operator computes
// the content from them.
type Sidecar interface {
	// Bytes returns the memory that it takes for all keys.
	Bytes() int64
	// Forget is called when the key of a slot is evicted.
	Forget(slot uint32)
}

// AddSidecar adds b to the memory of the keys.
func (k *Keys) AddSidecar(b Sidecar) { k.beside = append(k.beside, b) }
