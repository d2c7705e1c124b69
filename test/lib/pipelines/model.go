package pipelines

import (
	"fmt"
	"slices"
	"strings"
)

// keyModel knows which values a key with a single writer may have. Each write has a word of its
// own. A register is written by SET and DEL, and has the last word, or "". A journal is written by
// APPEND, and has all words, so it shows even a write that is doubled at once.
type keyModel struct {
	name      string
	isJournal bool

	value        string   // of a register, by its last reply; of a journal, by its last read
	acknowledged []string // words that were appended since that read
	undecided    []string // writes with an unknown outcome; each may take effect once, at any time
}

func (k *keyModel) write(word string, o outcome) {
	switch {
	case o == refused:
	case o == unknown:
		k.undecided = append(k.undecided, word)
	case k.isJournal:
		k.acknowledged = append(k.acknowledged, word)
	default:
		k.value = word
	}
}

// read returns an error if the key cannot have a value.
func (k *keyModel) read(value string) error {
	acknowledged := k.acknowledged
	if !k.explains(value) {
		return fmt.Errorf("%s is %q; it was %q, then %q were appended, and %q are undecided", k.name, value, k.value, acknowledged,
			k.undecided)
	}
	k.value = value
	return nil
}

func (k *keyModel) explains(value string) bool {
	if !k.isJournal {
		return value == k.value || k.decide(value)
	}
	added, ok := strings.CutPrefix(value, k.value)
	for word := range strings.FieldsSeq(added) {
		if len(k.acknowledged) > 0 && k.acknowledged[0] == word {
			k.acknowledged = k.acknowledged[1:]
		} else if !k.decide(word) {
			return false
		}
	}
	return ok && len(k.acknowledged) == 0
}

func (k *keyModel) decide(word string) bool {
	i := slices.Index(k.undecided, word)
	if i >= 0 {
		k.undecided = slices.Delete(k.undecided, i, i+1)
	}
	return i >= 0
}
