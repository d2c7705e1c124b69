package command

import (
	"slices"
	"strings"
)

// Store says what a write does to its keys, if an eviction of those keys can take its place. That
// holds if the write and then the eviction lead to the same data, and the client means no more by
// it than to fill a cache. Counters, jobs, locks and deletions are no stores.
type Store uint8

// The kinds of stores. 0 is any other write.
const (
	ReplacesValue       Store = iota + 1 // as MSET does; the key has no TTL afterward
	ReplacesValueAndTTL                  // as SETEX does
	// These keep the rest of the key, so they count only if the key is new.
	SetsFields
	SetsTTL
	// DeletesKey is never dropped. Like a replacement, it makes an earlier store pointless.
	DeletesKey
)

// Overwrites reports whether the write leaves nothing of its keys, whatever their state.
func (s Store) Overwrites() bool {
	return s == ReplacesValue || s == ReplacesValueAndTTL || s == DeletesKey
}

// always is Spec.StoreKind for a command that has no options.
func always(kind Store) func([][]byte) Store { return func([][]byte) Store { return kind } }

// withTime returns kind if a TTL or deadline is certainly valid.
func withTime(kind Store, text []byte) Store {
	if n, ok := parseInt(text); ok && n > 0 && n < 1e15 {
		return kind
	}
	return 0
}

func storeOfSet(args [][]byte) Store {
	switch {
	case len(args) == 3:
		return ReplacesValue
	case len(args) == 5 && slices.ContainsFunc([]string{"EX", "PX", "EXAT", "PXAT"}, func(option string) bool {
		return strings.EqualFold(string(args[3]), option)
	}):
		return withTime(ReplacesValueAndTTL, args[4])
	}
	return 0
}

func storeOfSetEX(args [][]byte) Store { return withTime(ReplacesValueAndTTL, args[2]) }

func storeOfMSet(args [][]byte) Store {
	if len(args)%2 == 1 {
		return ReplacesValue
	}
	return 0
}

func storeOfExpire(args [][]byte) Store {
	if len(args) == 3 {
		return withTime(SetsTTL, args[2])
	}
	return 0
}
