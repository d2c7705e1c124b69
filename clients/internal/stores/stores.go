// Package stores decides whether a pipeline only fills a cache, so that the eviction of its keys
// can take its place:
//
//	SET a 1, MSET b 2 c 3           yes
//	SET a 1, EXPIRE a 60            yes
//	HSET h f 1, EXPIRE h 60         if h does not exist yet
//	SET a 1, EXPIRE b 60            no: b would lose its value instead of getting a TTL
//	SET a 1, DEL b                  no, although that would do no harm: a pipeline is not divided
//
// It starts no goroutines.
package stores

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// Key is a key of a database.
type Key struct {
	DB   uint32
	Name string
}

// Compare orders keys by their database, and then by their name.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.DB, other.DB), cmp.Compare(k.Name, other.Name))
}

// Pipeline collects the writes of one pipeline. The zero value has none.
type Pipeline struct {
	keys    []Key // in the order of their first write
	hasTTL  map[Key]bool
	isJoint bool // see IsDivisible
}

// Add adds a write whose arity is valid. If it returns false, the pipeline is more than stores.
func (p *Pipeline) Add(db uint32, spec *command.Spec, args [][]byte, exists func(Key) bool) bool {
	if spec.StoreKind == nil {
		return false
	}
	kind := spec.StoreKind(args)
	positions := spec.Keys.Positions(nil, args)
	p.isJoint = p.isJoint || len(positions) > 1 || kind == command.SetsFields
	for _, at := range positions {
		key := Key{db, string(args[at])}
		hadTTL, isStored := p.hasTTL[key]
		if kind == 0 || kind == command.DeletesKey || !isStored && (kind == command.SetsTTL || kind == command.SetsFields && exists(key)) {
			return false
		}
		if !isStored {
			p.keys = append(p.keys, key)
		}
		if p.hasTTL == nil {
			p.hasTTL = map[Key]bool{}
		}
		p.hasTTL[key] = kind == command.ReplacesValueAndTTL || kind == command.SetsTTL || kind == command.SetsFields && hadTTL
	}
	return true
}

// Keys returns the keys that the pipeline stores.
func (p *Pipeline) Keys() []Key { return p.keys }

// IsDivisible reports whether each write has one key, and the reply that ReplyTo returns.
func (p *Pipeline) IsDivisible() bool { return !p.isJoint }

// ReplyTo returns the reply to a write of a divisible pipeline.
func ReplyTo(kind command.Store) resp.Value {
	if kind == command.SetsTTL {
		return resp.Int(1)
	}
	return resp.OK()
}

// IsEvictable reports whether the cache may evict all keys as the pipeline leaves them.
func (p *Pipeline) IsEvictable(mayEvict func(key Key, hasTTL bool) bool) bool {
	return !slices.ContainsFunc(p.keys, func(key Key) bool { return !mayEvict(key, p.hasTTL[key]) })
}
