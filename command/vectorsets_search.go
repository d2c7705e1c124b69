package command

import (
	"errors"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/vectorset"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	similarCountDefault = 10
	vectorDistanceMax   = 2

	// filterBytesPerElement is how many bytes of a filter take as long to parse as an element takes
	// to visit and return.
	filterBytesPerElement = 4
)

// similarArgs are the arguments of VSIM.
type similarArgs struct {
	keyspace.VectorSearch
	withScores, withAttributes bool
}

func vSim(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.View.VectorSet(c.At(1))
	if !ok || c.View.DeferLongRead(c.similarArgsWeight()) {
		return resp.Array(), err
	}
	q := similarArgs{VectorSearch: keyspace.VectorSearch{Count: similarCountDefault, DistanceMax: vectorDistanceMax}}
	c.View.UnlockedFor(c.similarArgsWeight(), func() {
		var next int
		if q.Vector, next, err = c.similarVector(&s); err == nil && q.Vector != nil {
			err = q.parseOptions(c.args, next)
		}
	})
	if err != nil || q.Vector == nil {
		return resp.Array(), err
	}
	return c.matchesReply(&s, s.Nearest(q.VectorSearch), q.withScores, q.withAttributes), nil
}

// similarArgsWeight estimates the work of parsing the arguments of VSIM, as a number of elements.
func (a args) similarArgsWeight() (n int) {
	for i := 3; i < len(a); i++ {
		n++
		if a.Is(i-1, "FILTER") {
			n += min(len(a[i]), vectorset.FilterBytesMax) / filterBytesPerElement
		}
	}
	return n
}

// similarVector returns the vector that VSIM compares with, and the index of the first option. The
// vector is nil if the view has set Need.
func (c *ReadCall) similarVector(s *keyspace.VectorSetReader) (vector []float32, next int, err error) {
	if c.Is(2, "ELE") {
		rank, ok := s.Rank(c.At(3))
		if !ok {
			return nil, 0, Error("ERR element not found in set")
		}
		return memberVector(s, rank), 4, nil
	}
	vector, next, err = c.vectorAt(2)
	switch f := s.Format; {
	case err != nil, len(vector) == f.Dim, len(vector) == f.InputDim:
	case f.InputDim != 0:
		err = errProjectionDim(len(vector), f)
	default:
		err = errVectorDim(len(vector), f)
	}
	return vector, next, err
}

// memberVector returns the vector of a member, or nil if the view has set Need.
func memberVector(s *keyspace.VectorSetReader, rank int) []float32 {
	m, ok := s.Member(rank)
	if !ok {
		return nil
	}
	return s.Format.Vector(m)
}

func (s *similarArgs) parseOptions(a args, i int) (err error) {
	for ; i < len(a) && err == nil; i++ {
		switch {
		case a.Is(i, "WITHSCORES"):
			s.withScores = true
		case a.Is(i, "WITHATTRIBS"):
			s.withAttributes = true
		case a.Is(i, "TRUTH"), a.Is(i, "NOTHREAD"):
		case i+1 == len(a):
			err = errSimilarSyntax
		default:
			err = s.parseOptionWithValue(a, i)
			i++
		}
	}
	return err
}

const errSimilarSyntax Error = "ERR syntax error in VSIM command"

func (s *similarArgs) parseOptionWithValue(a args, i int) (err error) {
	var ok bool
	switch {
	case a.Is(i, "COUNT"):
		if s.Count, ok = a.intWithin(i+1, 1, math.MaxInt); !ok {
			err = Error("ERR invalid COUNT")
		}
	case a.Is(i, "EPSILON"):
		epsilon, ok := parseFloat(a[i+1])
		s.DistanceMax = vectorDistanceMax * float32(min(epsilon, 1))
		if !ok || epsilon <= 0 {
			err = Error("ERR invalid EPSILON")
		}
	case a.Is(i, "EF"):
		if _, ok = a.intWithin(i+1, 1, vectorEffortMax); !ok {
			err = Error("ERR invalid EF")
		}
	case a.Is(i, "FILTER-EF"):
		if _, ok = a.intWithin(i+1, 1, math.MaxInt); !ok {
			err = Error("ERR invalid FILTER-EF")
		}
	case a.Is(i, "FILTER"):
		var syntax *vectorset.SyntaxError
		if s.Filter, err = vectorset.ParseFilter(a[i+1]); errors.As(err, &syntax) {
			err = Error("ERR syntax error in FILTER expression near: " + string(a[i+1][syntax.Offset:]))
		}
	default:
		err = errSimilarSyntax
	}
	return err
}

// matchesReply returns the names of the matches. With scores or attributes, it is a map in RESP3,
// whose values are pairs if both are wanted.
func (c *ReadCall) matchesReply(s *keyspace.VectorSetReader, matches []keyspace.VectorMatch, scores, attributes bool) resp.Value {
	if c.View.Need() != 0 || c.View.DeferLongRead(len(matches)) {
		return resp.Array()
	}
	list, n := c.newListReply(len(matches)), c.notation()
	c.View.Unlocked(func() {
		for _, m := range matches {
			list.add(resp.Bulk(s.Name(m.Rank)))
			switch score := n.double(vectorset.Score(m.Distance)); {
			case scores && attributes:
				list.addPair(score, attributesValue(s.Attributes(m.Rank)), c.Proto)
			case scores:
				list.add(score)
			case attributes:
				list.add(attributesValue(s.Attributes(m.Rank)))
			}
		}
	})
	if c.Proto == resp.RESP3 && (scores || attributes) {
		return list.pairs()
	}
	return list.array()
}

// vLinks returns what the lowest layer of Redis' graph approximates: the nearest members, up to
// twice the option M.
func vLinks(c *ReadCall) (resp.Value, error) {
	if c.Len() == 4 && !c.Is(3, "WITHSCORES") {
		return WrongArity("vlinks"), nil
	}
	s, rank, ok, err := c.vectorMember()
	if !ok {
		return resp.Null(), err
	}
	vector, n := memberVector(&s, rank), 2*s.Format.Links
	if vector == nil {
		return resp.Null(), nil
	}
	matches := s.Nearest(keyspace.VectorSearch{Vector: vector, Count: n + 1, DistanceMax: vectorDistanceMax})
	matches = slices.DeleteFunc(matches, func(m keyspace.VectorMatch) bool { return m.Rank == rank })
	return resp.Array(c.matchesReply(&s, matches[:min(n, len(matches))], c.Len() == 4, false)), nil
}
