package command

import (
	"fmt"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/vectorset"
	"github.com/redoubt-db/redoubt/resp"
)

// VectorSets are the commands on vector sets.
func VectorSets() []Spec {
	const (
		perMember  = "O(D + log N) for N members of D dimensions."
		lookup     = "O(log N) for N members."
		allMembers = "O(N*D) for N members of D dimensions."
	)
	list := []Spec{
		{Name: "VADD", Summary: "Store a named vector in a vector set.",
			Syntax: "key [REDUCE dim] <FP32 blob | VALUES num value [value ...]> element [CAS] [NOQUANT | Q8 | BIN] [EF effort] " +
				"[SETATTR attributes] [M numlinks]",
			RedisDifference: "CAS and EF have no effect, since there is no graph.",
			Complexity:      perMember, Arity: AtLeast(5), Flags: DenyOOM, Write: vAdd, WriteSize: Bounded(), IsIdempotent: withAnyArgs},
		{Name: "VREM", Syntax: "key element", Summary: "Take a member out of a vector set.",
			Complexity: lookup, Arity: Exactly(3), Flags: OnlyRemoves, Write: vRem, WriteSize: Bounded(), IsIdempotent: withAnyArgs},
		{Name: "VSETATTR", Syntax: "key element attributes",
			Summary:    "Replace the JSON attributes of a member; an empty string removes them.",
			Complexity: perMember, Arity: Exactly(4), Flags: Fast | DenyOOM, Write: vSetAttr, WriteSize: Bounded(),
			IsIdempotent: withAnyArgs},
		{Name: "VLOADCHUNK", SinceVersion: "redoubt", Syntax: "key serialized-value", Summary: "Add the members of a dump to a vector set",
			Complexity: "O(M log N) for M members in the chunk, and N in the key.", Arity: Exactly(3), Flags: DenyOOM, Write: vLoadChunk,
			WriteSize: DataDependent()},
		{Name: "VSIM", Summary: "Rank the members by their similarity to a vector or to one member.",
			Syntax: "key <ELE element | FP32 blob | VALUES num value [value ...]> [WITHSCORES] [WITHATTRIBS] [COUNT count] " +
				"[EPSILON delta] [EF effort] [FILTER expression] [FILTER-EF filter-effort] [TRUTH] [NOTHREAD]",
			RedisDifference: "The search is always exact, so EF, FILTER-EF and TRUTH have no effect.",
			Complexity:      allMembers, Arity: AtLeast(4), Read: vSim, ReadSize: ReadSize{Slow: ComparesVectors}},
		{Name: "VLINKS", Syntax: "key element [WITHSCORES]", Summary: "List the members nearest to one member.",
			RedisDifference: "There is one layer, with the 2*M nearest members.",
			Complexity:      allMembers, Arity: Between(3, 4), Read: vLinks, ReadSize: ReadSize{Slow: ComparesVectors}},
		{Name: "VEMB", Syntax: "key element [RAW]", Summary: "Read a member's vector, as it is after quantization.",
			Complexity: perMember, Arity: AtLeast(3), Flags: Fast, Read: vEmb},
		{Name: "VGETATTR", Syntax: "key element", Summary: "Read a member's JSON attributes.",
			Complexity: lookup, Arity: Exactly(3), Flags: Fast, Read: vGetAttr},
		{Name: "VISMEMBER", Syntax: "key element", Summary: "Tell whether a vector set has a member.",
			Complexity: lookup, Arity: Exactly(3), Read: vIsMember},
		{Name: "VCARD", Syntax: "key", Summary: "Count a vector set's members.",
			Complexity: "O(1)", Arity: Exactly(2), Flags: Fast, Read: vCard},
		{Name: "VDIM", Syntax: "key", Summary: "Tell how many components the stored vectors have.",
			Complexity: "O(1)", Arity: Exactly(2), Flags: Fast, Read: vDim},
		{Name: "VINFO", Syntax: "key", Summary: "Show a vector set's quantization, dimensions and size.",
			RedisDifference: "max-level and vset-uid are 0, and hnsw-max-node-uid is the size.",
			Complexity:      "O(N) for N members.", Arity: Exactly(2), Read: vInfo},
		{Name: "VRANDMEMBER", Syntax: "key [count]", Summary: "Draw members of a vector set at random; a negative count allows repeats.",
			Complexity: "O(M log N) for M drawn members, of N in the key.", Arity: Between(2, 3), Tips: []string{"nondeterministic_output"},
			Read: vRandMember, ReadSize: ReadSize{Slow: Samples}},
		{Name: "VRANGE", SinceVersion: "8.4.0", Syntax: "key start end [count]",
			Summary:    "List the members of a vector set between two names.",
			Complexity: "O(log N + M) for M returned members, of N in the key.", Arity: Between(4, 5),
			Read: vRange, ReadSize: ReadSize{Elements: ReturnsAll}},
	}
	for i := range list {
		s := &list[i]
		s.DocGroup = "vectorset"
		s.ACLCategories = acl.VectorSet
		s.Keys = KeyAt(1)
		if s.SinceVersion == "" {
			s.SinceVersion = "8.0.0"
		}
		s.SemanticsMin = keyspace.SemanticsOfDocuments
		if s.Write != nil {
			s.Keys = s.Keys.As("RW access update")
		}
	}
	return list
}

// Defaults and limits of the options, as in Redis.
const (
	vectorLinksDefault = 16
	vectorEffortMax    = 1_000_000
)

const errVectorSpec Error = "ERR invalid vector specification"

// vectorAt parses FP32 or VALUES at argument i, and returns the index of the next argument.
func (a args) vectorAt(i int) (vector []float32, next int, err error) {
	if i+1 >= len(a) {
		return nil, 0, errVectorSpec
	}
	if blob := a[i+1]; a.Is(i, "FP32") && len(blob) > 0 && len(blob)%4 == 0 && len(blob)/4 <= vectorset.DimMax {
		return vectorset.Floats(blob), i + 2, nil
	}
	dim, ok := a.intWithin(i+1, 1, min(vectorset.DimMax, int64(len(a)-i-2)))
	if !ok || !a.Is(i, "VALUES") {
		return nil, 0, errVectorSpec
	}
	vector = make([]float32, dim)
	for j := range vector {
		x, ok := parseFloat(a[i+2+j])
		if !ok {
			return nil, 0, errVectorSpec
		}
		vector[j] = float32(x)
	}
	return vector, i + 2 + dim, nil
}

// intWithin returns argument i if it is an integer from lo to hi.
func (a args) intWithin(i int, lo, hi int64) (int, bool) {
	n, ok := parseInt(a[i])
	return int(n), ok && lo <= n && n <= hi
}

// vectorAddArgs are the arguments of VADD.
type vectorAddArgs struct {
	format     vectorset.Format
	vector     []float32
	name       []byte
	attributes []byte // nil without SETATTR
}

func (a args) vectorAddArgs() (v vectorAddArgs, err error) {
	i := 2
	reduced := 0
	ok := true
	if a.Is(i, "REDUCE") {
		reduced, ok = a.intWithin(i+1, 1, vectorset.DimMax)
		i += 2
	}
	if v.vector, i, err = a.vectorAt(i); err != nil || !ok || reduced > len(v.vector) {
		return v, errVectorSpec
	} else if i == len(a) {
		return v, Error("ERR wrong number of arguments for 'vadd' command")
	}
	v.name, v.format = a[i], vectorset.Format{Quantization: vectorset.Int8, Dim: len(v.vector), Links: vectorLinksDefault}
	if reduced != 0 {
		v.format.Dim, v.format.InputDim = reduced, len(v.vector)
	}
	for i++; i < len(a); i++ {
		switch hasValue := i+1 < len(a); {
		case a.Is(i, "CAS"):
		case a.Is(i, "NOQUANT"):
			v.format.Quantization = vectorset.Float32
		case a.Is(i, "Q8"):
			v.format.Quantization = vectorset.Int8
		case a.Is(i, "BIN"):
			v.format.Quantization = vectorset.Binary
		case a.Is(i, "SETATTR") && hasValue:
			i++
			if a[i] == nil {
				v.attributes = []byte{}
			} else {
				v.attributes = a[i]
			}
		case a.Is(i, "EF") && hasValue:
			i++
			if _, ok = a.intWithin(i, 1, vectorEffortMax); !ok {
				return v, Error("ERR invalid EF")
			}
		case a.Is(i, "M") && hasValue:
			i++
			if v.format.Links, ok = a.intWithin(i, vectorset.LinksMin, vectorset.LinksMax); !ok {
				return v, Error("ERR invalid M")
			}
		default:
			return v, Error("ERR invalid option after element")
		}
	}
	return v, nil
}

func vAdd(c *WriteCall) (resp.Value, error) {
	v, err := c.vectorAddArgs()
	if err != nil {
		return resp.None, err
	}
	s, err := c.vectorSetOf(v.format)
	if err != nil {
		return resp.None, err
	}
	return resp.Bool(s.Add(v.name, v.vector, v.attributes)), nil
}

// vectorSetOf returns the set in argument 1, which must be absent or have that format.
func (c *WriteCall) vectorSetOf(asked vectorset.Format) (keyspace.VectorSetWriter, error) {
	s, err := c.Tx.VectorSet(c.At(1))
	has, given := s.Format, max(asked.Dim, asked.InputDim)
	switch {
	case err != nil, asked == has:
	case !s.Exists():
		s.Format = asked
	case asked.Quantization != has.Quantization:
		err = Error("ERR asked quantization mismatch with existing vector set")
	case asked.Links != has.Links:
		err = Error("ERR asked M value mismatch with existing vector set")
	case has.InputDim == 0 && given != has.Dim, has.InputDim != 0 && (asked.InputDim == 0 || asked.Dim != has.Dim):
		err = errVectorDim(given, has)
	case has.InputDim == 0:
		err = Error("ERR cannot add projection to existing set without projection")
	default:
		err = errProjectionDim(given, has)
	}
	return s, err
}

func errVectorDim(given int, f vectorset.Format) error {
	return Error(fmt.Sprintf("ERR Vector dimension mismatch - got %d but set has %d", given, f.Dim))
}

func errProjectionDim(given int, f vectorset.Format) error {
	return Error(fmt.Sprintf("ERR Input dimension mismatch for projection - got %d but projection expects %d", given, f.InputDim))
}

func vRem(c *WriteCall) (resp.Value, error) {
	s, err := c.Tx.VectorSet(c.At(1))
	return resp.Bool(err == nil && s.Remove(c.At(2))), err
}

func vSetAttr(c *WriteCall) (resp.Value, error) {
	s, err := c.Tx.VectorSet(c.At(1))
	return resp.Bool(err == nil && s.SetAttributes(c.At(2), c.At(3))), err
}

// vectorChunkMax is how many members VLOADCHUNK takes. Adding to a large set cannot run in the
// background without copying it, and this many keep apply busy for about 10 ms.
const vectorChunkMax = 2000

// vLoadChunk lets an import copy a large set in several requests. VADD would quantize the vectors
// again, and cannot take one that is already projected.
func vLoadChunk(c *WriteCall) (resp.Value, error) {
	dump, err := c.Tx.ParseDump(c.At(2))
	if err != nil {
		return resp.None, err
	}
	format, members := dump.VectorSet()
	if members == 0 {
		return resp.None, errDumpFormat
	} else if members > vectorChunkMax {
		return resp.None, Error("ERR a chunk may have at most 2000 members: use RESTORE for a whole set")
	}
	s, err := c.vectorSetOf(format)
	if err != nil {
		return resp.None, err
	}
	return resp.Int(int64(s.AddDump(dump))), nil
}

// vectorMember finds the member in argument 2 of the set in argument 1.
func (c *ReadCall) vectorMember() (s keyspace.VectorSetReader, rank int, ok bool, err error) {
	if s, ok, err = c.View.VectorSet(c.At(1)); ok {
		rank, ok = s.Rank(c.At(2))
	}
	return s, rank, ok, err
}

func vEmb(c *ReadCall) (resp.Value, error) {
	for i := 3; i < c.Len(); i++ {
		if !c.Is(i, "RAW") {
			return resp.None, Error("ERR invalid option")
		}
	}
	s, rank, ok, err := c.vectorMember()
	if !ok {
		return resp.Null(), err
	}
	m, ok := s.Member(rank)
	n := c.notation()
	switch q := s.Format.Quantization; {
	case !ok:
		return resp.Null(), nil
	case c.Len() > 3 && q == vectorset.Int8:
		return resp.Array(resp.Simple(q.String()), resp.Bulk(m.Components), n.double(float64(m.Norm)), n.double(float64(m.Range))),
			nil
	case c.Len() > 3:
		return resp.Array(resp.Simple(q.String()), resp.Bulk(m.Components), n.double(float64(m.Norm))), nil
	case c.View.DeferLongRead(s.Format.Dim):
		return resp.Null(), nil
	}
	vector := s.Format.Vector(m)
	return c.arrayOf(len(vector), func(i int) resp.Value { return n.double(float64(vector[i])) }), nil
}

func vGetAttr(c *ReadCall) (resp.Value, error) {
	s, rank, ok, err := c.vectorMember()
	if !ok {
		return resp.Null(), err
	}
	return attributesValue(s.Attributes(rank)), nil
}

func attributesValue(attributes []byte) resp.Value {
	if len(attributes) == 0 {
		return resp.Null()
	}
	return resp.Bulk(attributes)
}

func vIsMember(c *ReadCall) (resp.Value, error) {
	_, _, ok, err := c.vectorMember()
	return resp.Bool(ok), err
}

func vCard(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.View.VectorSet(c.At(1))
	if !ok {
		return resp.Int(0), err
	}
	return resp.Int(int64(s.Len())), nil
}

func vDim(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.View.VectorSet(c.At(1))
	if !ok && err == nil {
		err = Error("ERR key does not exist")
	}
	return resp.Int(int64(s.Format.Dim)), err
}

func vInfo(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.View.VectorSet(c.At(1))
	if !ok {
		return resp.NullArray(), err
	}
	size := resp.Int(int64(s.Len()))
	return resp.Map(
		resp.Simple("quant-type"), resp.Simple(s.Format.Quantization.String()),
		resp.Simple("hnsw-m"), resp.Int(int64(s.Format.Links)),
		resp.Simple("vector-dim"), resp.Int(int64(s.Format.Dim)),
		resp.Simple("projection-input-dim"), resp.Int(int64(s.Format.InputDim)),
		resp.Simple("size"), size,
		resp.Simple("max-level"), resp.Int(0),
		resp.Simple("attributes-count"), resp.Int(int64(s.CountAttributes())),
		resp.Simple("vset-uid"), resp.Int(0),
		resp.Simple("hnsw-max-node-uid"), size,
	), nil
}

func vRandMember(c *ReadCall) (resp.Value, error) {
	count, isInt := int64(1), true
	if c.Len() == 3 {
		count, isInt = parseInt(c.At(2))
	}
	if !isInt {
		return resp.None, Error("ERR COUNT value is not an integer")
	} else if count == 0 {
		return resp.Array(), nil
	}
	s, ok, err := c.View.VectorSet(c.At(1))
	switch {
	case c.Len() == 2 && !ok:
		return resp.Null(), err
	case c.Len() == 2:
		return resp.Bulk(s.Name(c.View.Picks(s.Len(), 1)[0])), nil
	case !ok:
		return resp.Array(), err
	}
	ranks, ok, err := c.randomIndexes(count, s.Len())
	if !ok {
		return resp.Array(), err
	}
	return c.arrayOf(len(ranks), func(i int) resp.Value { return resp.Bulk(s.Name(ranks[i])) }), nil
}

func vRange(c *ReadCall) (resp.Value, error) {
	count, isInt := int64(-1), true
	if c.Len() == 5 {
		count, isInt = parseInt(c.At(4))
	}
	start, end := c.At(2), c.At(3)
	switch {
	case !isInt:
		return resp.None, Error("ERR invalid COUNT value")
	case !isNameBound(start):
		return resp.None, Error("ERR invalid start range format")
	case !isNameBound(end):
		return resp.None, Error("ERR invalid end range format")
	case start[0] == '+' || end[0] == '-':
		return resp.None, Error("ERR '-' can only be used as first argument, '+' only as second")
	}
	s, ok, err := c.View.VectorSet(c.At(1))
	if !ok {
		return resp.Array(), err
	}
	from := rankOfBound(&s, start, start[0] == '(')
	n := max(rankOfBound(&s, end, end[0] == '[')-from, 0)
	if count >= 0 {
		n = int(min(int64(n), count))
	}
	if c.View.ChargeSeek(); c.View.DeferLongRead(n) {
		return resp.Array(), nil
	}
	return c.arrayOf(n, func(i int) resp.Value { return resp.Bulk(s.Name(from + i)) }), nil
}

// isNameBound reports whether an argument is -, +, or a name after ( or [.
func isNameBound(b []byte) bool {
	return len(b) == 1 && (b[0] == '-' || b[0] == '+') || len(b) > 1 && (b[0] == '(' || b[0] == '[')
}

// rankOfBound returns how many members come before a bound. If countsEqual is true, that includes a
// member with the bound's name.
func rankOfBound(s *keyspace.VectorSetReader, bound []byte, countsEqual bool) int {
	switch bound[0] {
	case '-':
		return 0
	case '+':
		return s.Len()
	}
	rank, found := s.Rank(bound[1:])
	if found && countsEqual {
		rank++
	}
	return rank
}
