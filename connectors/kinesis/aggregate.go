package kinesis

import (
	"bytes"
	"crypto/md5"
	"math/big"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// message is one user record.
type message struct {
	key   string
	data  []byte
	stray bool // its key belongs to another shard
}

// aggregateMagic starts an aggregated record of the Kinesis Producer Library (KPL). A Protobuf
// message and its MD5 checksum follow.
var aggregateMagic = []byte{0xF3, 0x89, 0x9A, 0xC2}

// hashRange is a shard's inclusive range of hash keys.
type hashRange struct{ from, to [16]byte }

func parseRange(text string) (r hashRange, err error) {
	if from, to, _ := strings.Cut(text, "-"); !parseHash(from, &r.from) || !parseHash(to, &r.to) {
		return r, invalid("invalid hash key range %q in the shard's version", text)
	}
	return r, nil
}

// parseHash parses a decimal 128-bit hash key. If the key is invalid, it leaves hash unchanged.
func parseHash(text string, hash *[16]byte) bool {
	n, ok := new(big.Int).SetString(text, 10)
	if ok = ok && n.Sign() >= 0 && n.BitLen() <= 128; ok {
		n.FillBytes(hash[:])
	}
	return ok
}

func (r hashRange) contains(hash [16]byte) bool {
	return bytes.Compare(r.from[:], hash[:]) <= 0 && bytes.Compare(hash[:], r.to[:]) <= 0
}

// deaggregate appends a record's messages to out. A plain record is one message.
//
// Stray messages come last; see Source.Strays. All messages of a key are stray or none is, so they
// keep their order.
func deaggregate(out []message, key string, data []byte, shard hashRange) []message {
	body, packed := bytes.CutPrefix(data, aggregateMagic)
	if !packed || len(body) < md5.Size {
		return append(out, message{key: key, data: data})
	}
	body, sum := body[:len(body)-md5.Size], body[len(body)-md5.Size:]
	if md5.Sum(body) != [md5.Size]byte(sum) {
		return append(out, message{key: key, data: data})
	}
	// The envelope has a table of partition keys, a table of explicit hash keys, and the messages.
	var keys, hashes []string
	var records [][]byte
	if !fields(body, func(number protowire.Number, value []byte, _ uint64) {
		switch number {
		case 1:
			keys = append(keys, string(value))
		case 2:
			hashes = append(hashes, string(value))
		case 3:
			records = append(records, value)
		}
	}) {
		return append(out, message{key: key, data: data})
	}
	// Each message refers to the tables by index.
	var strays []message
	for _, r := range records {
		m, keyAt, hashAt := message{}, uint64(0), -1
		if !fields(r, func(number protowire.Number, value []byte, n uint64) {
			switch number {
			case 1:
				keyAt = n
			case 2:
				hashAt = int(n)
			case 3:
				m.data = value
			}
		}) || keyAt >= uint64(len(keys)) || hashAt >= len(hashes) {
			return append(out, message{key: key, data: data})
		}
		m.key = keys[keyAt]
		hash := md5.Sum([]byte(m.key))
		if hashAt >= 0 {
			parseHash(hashes[hashAt], &hash)
		}
		m.stray = !shard.contains(hash)
		if m.stray {
			strays = append(strays, m)
		} else {
			out = append(out, m)
		}
	}
	return append(out, strays...)
}

// fields calls f for each bytes or varint field, and reports whether the Protobuf message is valid.
func fields(b []byte, f func(protowire.Number, []byte, uint64)) bool {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeField(b) // validates both the tag and the value
		if n < 0 {
			return false
		}
		_, _, tag := protowire.ConsumeTag(b)
		switch kind {
		case protowire.BytesType:
			v, _ := protowire.ConsumeBytes(b[tag:])
			f(number, v, 0)
		case protowire.VarintType:
			v, _ := protowire.ConsumeVarint(b[tag:])
			f(number, nil, v)
		}
		b = b[n:]
	}
	return true
}
