package txn

import (
	"errors"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
)

// depthMax is how deeply transactions may be nested. It is the most that etcd allows by default.
const depthMax = 129

// spansMax is how many ranges a transaction may name. Each range may visit deleted keys, which no
// budget can count, because members have different numbers of them.
const spansMax = 1024

// Errors of Parse.
var (
	ErrSyntax = errors.New("txn: syntax error")
	ErrDeep   = errors.New("txn: nested too deeply")
	ErrSpans  = errors.New("txn: too many ranges")
)

// Parse reads a transaction from the words of a command. It skips the first, which is the command's
// name.
func Parse(words [][]byte, d ClientProtocol) (*Txn, error) {
	p := parser{words: words, wordIndex: 1, dialect: d}
	t := p.txn(1)
	t.hasRanges = p.rangeCount > 0
	if p.wordIndex < len(words) {
		p.fail(ErrSyntax)
	}
	return t, p.err
}

// parser consumes words from left to right. After an error no words are left.
type parser struct {
	words      [][]byte
	wordIndex  int
	rangeCount int
	dialect    ClientProtocol
	err        error
}

func (p *parser) txn(depth int) *Txn {
	if depth > depthMax {
		p.fail(ErrDeep)
	}
	t := &Txn{}
	for one := p.accept("IF"); one || p.accept("IFRANGE"); one = p.accept("IF") {
		t.compares = append(t.compares, p.compare(one))
	}
	if p.accept("THEN") {
		t.successSteps = p.steps(depth)
	}
	if p.accept("ELSE") {
		t.failureSteps = p.steps(depth)
	}
	return t
}

func (p *parser) compare(one bool) Compare {
	c := Compare{spanWordIndex: p.wordIndex}
	c.Span = p.span(one)
	c.Field = oneOf(p, Mod, Create, Version, Value, Lease)
	c.Relation = oneOf(p, Equal, Unequal, Less, Greater)
	if c.Field == Value {
		c.ValueOperand = p.word()
	} else {
		c.NumberOperand = p.number()
	}
	return c
}

func (p *parser) steps(depth int) (list []step) {
	for {
		s := step{spanWordIndex: p.wordIndex + 1}
		switch {
		case p.accept("SET"):
			s.kind = set
			s.span = p.span(true)
			s.value = p.word()
		case p.accept("GET"):
			s.kind, s.span = get, p.span(true)
		case p.accept("RANGE"):
			s.kind, s.span = get, p.span(false)
		case p.accept("COUNT"):
			s.kind, s.span = count, p.span(false)
		case p.accept("DEL"):
			s.kind, s.span = del, p.span(true)
		case p.accept("DELRANGE"):
			s.kind, s.span = del, p.span(false)
		case p.accept("TXN"):
			s.kind, s.nestedTxn = nested, p.txn(depth+1)
			oneOf(p, "END")
		case p.dialect == EtcdDialect && p.accept("KEPT"):
			s.kind, s.limitLeaseOrRev = checkRevision, p.positive()
		default:
			return list
		}
		p.options(&s)
		list = append(list, s)
	}
}

func (p *parser) options(s *step) {
	for {
		switch {
		case s.kind == get && p.accept("LIMIT"), s.kind == set && !s.keepTTL && p.accept("LEASE"):
			s.limitLeaseOrRev = p.positive()
		case s.kind == get && p.accept("NOVALUES"):
			s.noValues = true
		case s.kind == set && s.limitLeaseOrRev == 0 && p.accept("KEEPTTL"):
			s.keepTTL = true
		case s.kind == set && p.accept("KEEPVALUE"):
			s.keepValue = true
		case (s.kind == set || s.kind == del) && p.accept("PREV"):
			s.returnsPrevious = true
		default:
			return
		}
	}
}

func (p *parser) span(one bool) keyspace.KeySpan {
	if one {
		return keyspace.KeySpan{From: p.word(), SingleKey: true}
	}
	p.rangeCount++
	if p.rangeCount > spansMax {
		p.fail(ErrSpans)
	}
	return keyspace.KeySpan{From: p.word(), To: p.word()}
}

// accept consumes the next word if it is the keyword, in any case.
func (p *parser) accept(keyword string) bool {
	if p.wordIndex >= len(p.words) || len(p.words[p.wordIndex]) != len(keyword) {
		return false
	}
	for i, c := range p.words[p.wordIndex] {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != keyword[i] {
			return false
		}
	}
	p.wordIndex++
	return true
}

func oneOf[W ~string](p *parser, keywords ...W) W {
	for _, w := range keywords {
		if p.accept(string(w)) {
			return w
		}
	}
	p.fail(ErrSyntax)
	return ""
}

func (p *parser) word() []byte {
	if p.wordIndex >= len(p.words) {
		p.fail(ErrSyntax)
		return nil
	}
	p.wordIndex++
	return p.words[p.wordIndex-1]
}

func (p *parser) number() int64 {
	n, ok := keyspace.ParseInt(p.word())
	if !ok {
		p.fail(keyspace.ErrNotInteger)
	}
	return n
}

func (p *parser) positive() int64 {
	n := p.number()
	if n <= 0 {
		p.fail(keyspace.ErrNotInteger)
	}
	return n
}

func (p *parser) fail(err error) {
	p.wordIndex = len(p.words)
	if p.err == nil {
		p.err = err
	}
}

// Uses appends the words that name keys and spans, in order, with the permissions that they need in
// either branch.
func (t *Txn) Uses(dst []acl.Use) []acl.Use {
	add := func(at int, s keyspace.KeySpan, need acl.Access) {
		if !s.SingleKey {
			need |= acl.Span
		}
		dst = append(dst, acl.Use{At: at, For: need})
	}
	for _, c := range t.compares {
		add(c.spanWordIndex, c.Span, acl.ReadKey)
	}
	for _, s := range slices.Concat(t.successSteps, t.failureSteps) {
		switch {
		case s.kind == nested:
			dst = s.nestedTxn.Uses(dst)
		case s.kind == get, s.kind == count:
			add(s.spanWordIndex, s.span, acl.ReadKey)
		case s.returnsPrevious:
			add(s.spanWordIndex, s.span, acl.ReadKey|acl.WriteKey)
		case s.kind != checkRevision:
			add(s.spanWordIndex, s.span, acl.WriteKey)
		}
	}
	return dst
}

// Leases appends the leases that the steps of any branch attach keys to.
func (t *Txn) Leases(dst []uint64) []uint64 {
	for _, s := range slices.Concat(t.successSteps, t.failureSteps) {
		switch {
		case s.kind == nested:
			dst = s.nestedTxn.Leases(dst)
		case s.kind == set && s.limitLeaseOrRev != 0:
			dst = append(dst, uint64(s.limitLeaseOrRev))
		}
	}
	return dst
}

// Commands appends the commands that the steps of any branch stand for, each once, and named as in
// ACL rules.
func (t *Txn) Commands(dst []string) []string {
	add := func(name string, isUsed bool) {
		if isUsed && !slices.Contains(dst, name) {
			dst = append(dst, name)
		}
	}
	for _, s := range slices.Concat(t.successSteps, t.failureSteps) {
		if s.kind == nested {
			dst = s.nestedTxn.Commands(dst)
		}
		add("get", s.kind == get || s.kind == count)
		add("set", s.kind == set)
		add("del", s.kind == del)
	}
	return dst
}
