package search

import (
	"strings"
	"unicode/utf8"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
)

// Words of a document with fewer or more bytes than these are not stemmed.
const (
	stemMin = 4
	stemMax = 100
)

const (
	stemsCachedMax = 1 << 14 // by one search
	stepsPerStem   = 10      // most are cached

	// DefaultLanguage is that of an index without LANGUAGE.
	DefaultLanguage = "english"
)

var stemmingAlgorithms = map[string]func(*snowballstem.Env) bool{
	"arabic":     arabic.Stem,
	"danish":     danish.Stem,
	"dutch":      dutch.Stem,
	"english":    english.Stem,
	"finnish":    finnish.Stem,
	"french":     french.Stem,
	"german":     german.Stem,
	"hungarian":  hungarian.Stem,
	"irish":      irish.Stem,
	"italian":    italian.Stem,
	"norwegian":  norwegian.Stem,
	"portuguese": portuguese.Stem,
	"romanian":   romanian.Stem,
	"russian":    russian.Stem,
	"spanish":    spanish.Stem,
	"swedish":    swedish.Stem,
	"tamil":      tamil.Stem,
	"turkish":    turkish.Stem,
}

// parseLanguage returns the name of a language in lower case.
func parseLanguage(a *arguments) string {
	name := a.keyword("LANGUAGE")
	language := strings.ToLower(name)
	if stemmingAlgorithms[language] == nil {
		a.fail(unsupported("LANGUAGE " + name))
	}
	return language
}

// stemmer reduces the words of one language to their stems, such as "running" to "run".
type stemmer struct {
	algorithm      func(*snowballstem.Env) bool
	keepsFirstByte bool // so most words need not be stemmed to see that they differ from a stem
	cache          map[string]string
}

func newStemmer(language string) stemmer {
	return stemmer{stemmingAlgorithms[language], language == DefaultLanguage, map[string]string{}}
}

func (s stemmer) stem(word []byte) string {
	stem, ok := s.cache[string(word)]
	if !ok {
		if len(s.cache) == stemsCachedMax {
			clear(s.cache)
		}
		if stem = string(word); utf8.Valid(word) {
			env := snowballstem.NewEnv(stem)
			s.algorithm(env)
			stem = env.Current()
		}
		s.cache[string(word)] = stem
	}
	return stem
}

// stems reports whether a word of a text field is stemmed.
func (f *Field) stems(word []byte) bool {
	return !f.NoStem && stemMin <= len(word) && len(word) <= stemMax
}
