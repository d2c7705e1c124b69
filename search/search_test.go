package search

import (
	"fmt"
	"strings"
	"testing"
)

const bookSchema = "PREFIX 2 b bo SCHEMA title TEXT WEIGHT 2 SORTABLE body TEXT INDEXEMPTY code TEXT NOSTEM genres AS genre TAG " +
	"id TAG CASESENSITIVE SEPARATOR ; INDEXEMPTY year NUMERIC INDEXMISSING at GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE"

func books() map[string][]string {
	return map[string][]string{
		"b1": {"title", "Emma", "body", "A young woman is running matches", "genres", "Novel, Romance", "id", "X;a|b}", "year", "1815",
			"at", "-0.12,51.5", "v", blob(1, 0)},
		"b2": {"title", "dune", "body", "The desert planet; spice runs out", "genres", "science fiction,novel", "id", "x", "year", "1965",
			"at", "13.4,52.5", "v", blob(0, 1), "extra", "e"},
		"b3": {"title", "Über Planet", "body", "", "code", `running e\-mail`, "genres", "e-book", "id", "", "v", blob(1, 1)},
		"b4": {"title", "Emma", "year", "soon"},
		"b5": {"title", "Emma", "v", "short"},
		"c1": {"title", "Emma"},
	}
}

func TestQueries(t *testing.T) {
	x := newIndex(t, bookSchema)
	checkLines(t, `
*                                          → 3: b1 b2 b3
EMMA                                       → 1: b1
$word                                      → 1: b1
über                                       → 1: b3
the                                        → 0:
the emma                                   → 1: b1
run ; SORTBY year                          → 2: b1 b2
running ; SORTBY year                      → 3: b1 b2 b3
running ; VERBATIM SORTBY year             → 2: b1 b3
e\-mail                                    → 1: b3
mail                                       → 0:
planet                                     → 2: b3 b2
planet ; INFIELDS 1 body                   → 1: b2
@title:planet                              → 1: b3
@title|body:(spice | emma) ; SORTBY year   → 2: b1 b2
plan* -spice                               → 1: b3
*ert                                       → 1: b2
*oma*                                      → 1: b1
w'd?n*'                                    → 1: b2
%dume%                                     → 1: b2
%dome%                                     → 0:
%%dome%%                                   → 1: b2
"desert planet"                            → 1: b2
"planet desert"                            → 0:
"woman is running"                         → 1: b1
"dune desert"                              → 0:
desert runs ; SLOP 1                       → 0:
desert runs ; SLOP 2                       → 1: b2
runs desert ; SLOP 2 INORDER               → 0:
(spice desert)=>{$slop:1; $inorder:false;} → 1: b2
(a1|b1) spice ; SLOP 1                     → SLOP or INORDER between groups of words is not supported
@body:""                                   → 1: b3
@title:""                                  → Use `+"`INDEXEMPTY`"+` in field creation in order to index and query for empty strings
~spice                                     → 3: b2 b1 b3
@genre:{novel}                             → 2: b1 b2
@genre:{ science fiction | e\-book }       → 2: b2 b3
@genre:{"science fiction"}                 → 1: b2
@genre:{rom* | *book}                      → 2: b1 b3
@genre:{w'*fic?ion'}                       → 1: b2
@genre:{science}                           → 0:
@id:{x}                                    → 1: b2
@id:{$tag}                                 → 1: b1
@id:{""}                                   → 1: b3
@year:[1815 1965]                          → 2: b1 b2
@year:[(1815 +inf]                         → 1: b2
@year:[-inf ($year]                        → 0:
@year:[-$year 1.9e+3]                      → 1: b1
@year:[$year]                              → 1: b1
@year>1815                                 → 1: b2
@year!=1815                                → 2: b2 b3
@year<=1815 | ismissing(@year)             → 2: b1 b3
* ; FILTER year 1900 inf                   → 1: b2
* ; INKEYS 2 b3 c1                         → 1: b3
@at:[13 52.5 30 km]                        → 1: b2
@at:[13 52.5 20 km]                        → 0:
* ; GEOFILTER at 0 51.5 10 mi              → 1: b1
(*) (@genre:{romance})                     → 1: b1
`, func(request string) string { return searchText(x, books(), request) })
}

func TestDialects(t *testing.T) {
	x := newIndex(t, bookSchema)
	checkLines(t, `
-emma planet ; SORTBY year                              → 2: b2 b3
-emma planet ; SORTBY year DIALECT 1                    → 3: b1 b2 b3
@title:dune spice                                       → 1: b2
@title:dune spice ; DIALECT 1                           → 0:
@title:dune @body:spice ; DIALECT 1                     → 1: b2
@id:{x} @year:[0 2000] | @genre:{romance}               → 2: b1 b2
@id:{x} @year:[0 2000] | @genre:{romance} ; DIALECT 1   → 1: b2
@nothing:emma ; DIALECT 1                               → 0:
@nothing:emma                                           → Unknown field at offset 0 near nothing
`, func(request string) string { return searchText(x, books(), request) })
}

func TestResults(t *testing.T) {
	x := newIndex(t, bookSchema)
	// The 3 documents have the weighted lengths 6, 7 and 7 (an empty text is one word). Two have
	// "planet": once in the title, which counts twice, and once in the body. The factor idf is ln(1
	// + 1.5/2.5).
	checkLines(t, `
planet ; WITHSCORES                                          → 2: b3=0.6373 b2=0.4606
planet=>{$weight:2} ; WITHSCORES LIMIT 1 1                   → 2: b2=0.9212
planet ; WITHSCORES SCORER DOCSCORE                          → 2: b2=1.0000 b3=1.0000
* ; LIMIT 0 0                                                → 3:
* ; LIMIT 5 5                                                → 3:
* ; SORTBY title                                             → 3: b2 b1 b3
* ; SORTBY year DESC RETURN 5 year genre AS g extra          → 3: b2(year=1965 g=science fiction,novel extra=e) b1(year=1815 g=Novel, Romance) b3(g=e-book)
*=>[KNN 2 @v $v] ; RETURN 1 __v_score                        → 2: b1(__v_score=0) b3(__v_score=0.292893230915)
@genre:{novel}=>[KNN 5 @v $v EF_RUNTIME 9 AS d] ; SORTBY d DESC → 2: b2 b1
*=>[KNN 2 @v $v]=>{$YIELD_DISTANCE_AS: d} ; SORTBY year DESC → 2: b1 b3
*=>[KNN 0 @v $v]                                             → 0:
@v:[VECTOR_RANGE 0.3 $v]=>{$yield_distance_as: d} ; SORTBY d DESC LIMIT 0 1 → 2: b3
@v:[VECTOR_RANGE 0 $v] | dune ; SORTBY year                  → 2: b1 b2
`, func(request string) string { return searchText(x, books(), request) })
}

func TestRequestErrors(t *testing.T) {
	x := newIndex(t, bookSchema)
	for request, want := range map[string]string{
		"(emma": "Syntax error at offset 5 near emma", "@genre:{}": "Syntax error", "emma |": "Syntax error", "a:b": "Syntax error",
		"@a.b:c":        "Unknown field at offset 0 near a.b",
		"@year:[1 2 3]": "Syntax error", "@year:[a b]": "expected a number", "@title:{a}": "expected a TAG", `"open`: "Syntax error",
		"$none": "No such parameter", "*=>[KNN 1 @v $word]": "blob size (4)", "*=>[KNN 1 @year $v]": "VECTOR", "=>[KNN 1 @v $v]": "Syntax",
		"ismissing(@title)": "INDEXMISSING", "@at:[200 0 1 m]": "lat/lon", "emma=>{$color:1}": "Invalid attribute",
		"* ; SORTBY extra": "not loaded nor in schema", "* ; PAYLOAD a": "PAYLOAD is not supported", "* ; RETURN 3 a": "Bad arguments",
		"* ; SCORER TFIDF": "3: b1", "emma ; SCORER HAMMING": "SCORER HAMMING is not supported", "* ; LIMIT 0 1000001": "exceeds maximum",
		"* ; X":                                                "Unknown argument",
		strings.Repeat("-", depthMax-1) + "emma":               "2: b2 b3",
		strings.Repeat("-", depthMax) + "emma":                 "nested more than",
		strings.Repeat("* ", conditionsMax):                    "3: b1",
		strings.Repeat("* ", conditionsMax+1):                  "more than 65536 conditions",
		"*" + strings.Repeat(" ", queryBytesMax-1):             "3: b1",
		"*" + strings.Repeat(" ", queryBytesMax):               "longer than",
		strings.Repeat("@v:[VECTOR_RANGE 1 $v]", vectorsMax+1): "more than 64 vectors",
	} {
		if got := searchText(x, books(), request); !strings.Contains(got, want) {
			t.Errorf("%.50s gives %s, want %s", request, got, want)
		}
	}
}

func TestIndexFilter(t *testing.T) {
	checkLines(t, `
FILTER @year>1900 SCHEMA year NUMERIC                   → b2, 1 failures
FILTER @y>1815&&@y<2000 SCHEMA year AS y NUMERIC        → b2, 0 failures
FILTER @year*1<2000 SCORE_FIELD s SCHEMA title TEXT     → b1 b2, 0 failures
FILTER !exists(@year) SCHEMA title TEXT                 → b3 b5 c1, 0 failures
FILTER startswith(@__key,"c") SCHEMA title TEXT         → c1, 0 failures
ON JSON FILTER @on==1 SCHEMA $.on AS on TAG             → u1, 0 failures
`, func(definition string) string {
		x, documents := newIndex(t, definition), books()
		if x.OnJSON {
			documents = users()
		}
		m := newIndexedMemory(x, documents)
		m.compareSummaries(t)
		return fmt.Sprint(m.keysFound(t, argumentsOf("*")), ", ", x.Count(m).Failures, " failures")
	})
}

func TestLanguages(t *testing.T) {
	documents := map[string][]string{"de": {"t", "Äpfel Kinder"}, "es": {"t", "canciones"}, "ru": {"t", "книгами"}, "en": {"t", "running"}}
	checkLines(t, `
german apfel                   → de
german Kindern                 → de
german run                     → -
english apfel                  → -
spanish canción                → es
russian книга                  → ru
english runned                 → en
english runned LANGUAGE german → -
german kindern VERBATIM        → -
`, func(line string) string {
		words := strings.Fields(line)
		return newIndexedMemory(newIndex(t, "LANGUAGE "+words[0]+" SCHEMA t TEXT"), documents).keysFound(t, argumentsOf(words[1:]...))
	})
}

// FuzzStem checks that no word makes a stemmer panic, and what stemmer.keepsFirstByte says.
func FuzzStem(f *testing.F) {
	for _, word := range []string{"", "yes", "äpfel", "n-athair", "الكتاب", "книгами", "\xffing"} {
		f.Add([]byte(word))
	}
	f.Fuzz(func(t *testing.T, word []byte) {
		for language := range stemmingAlgorithms {
			s := newStemmer(language)
			if stem := s.stem(word); s.keepsFirstByte && stem != "" && 'a' <= word[0] && stem[0] != word[0] {
				t.Errorf("the stem of %q is %q", word, stem)
			}
		}
	})
}

func TestDefinitionErrors(t *testing.T) {
	for definition, want := range map[string]string{
		"ON HASH": "No schema found", "SCHEMA": "Fields arguments are missing", "SCHEMA a": "does not have a type",
		"SCHEMA a WORDS": "Invalid field type", "SCHEMA a TEXT b AS a TAG": "Duplicate field", "ON LIST SCHEMA a TAG": "Invalid rule type",
		"FILTER x SCHEMA a TAG": "Syntax error", "LANGUAGE chinese SCHEMA a TAG": "CHINESE is not supported",
		"FILTER 1" + strings.Repeat("+1", filterBytesMax/2) + " SCHEMA a TAG":                             "longer than",
		"FILTER " + strings.ReplaceAll(series("@p%d+", filterPropertiesMax), " ", "") + "@q SCHEMA a TAG": "more than 64 properties",
		"SCHEMA a TEXT PHONETIC dm:en": "PHONETIC is not", "ON JSON SCHEMA $[ TAG": "Invalid JSONPath",
		"SCHEMA a TAG SEPARATOR ab":                 "single",
		"SCHEMA v VECTOR FLAT 4 TYPE FLOAT32 DIM 2": "Missing mandatory", "SCHEMA v VECTOR HNSW 2 DIM 32769": "outside acceptable",
	} {
		if _, err := ParseIndex("i", argumentsOf(strings.Fields(definition)...)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives %v, want %s", definition, err, want)
		}
	}
}

// TestAlteredDefinition adds a field whose name could be taken for an option of the previous one.
func TestAlteredDefinition(t *testing.T) {
	x := newIndex(t, "SCHEMA a TEXT")
	if err := x.Alter(argumentsOf("SORTABLE", "TAG")); err != nil {
		t.Fatal(err)
	}
	if x, err := Decode("i", x.Encode()); err != nil || len(x.Fields) != 2 || x.Fields[0].Sortable {
		t.Errorf("got %+v and %v", x, err)
	}
}

const userSchema = "ON JSON SCHEMA $.name AS name TEXT $.notes AS notes TEXT $.tags[*] AS tags TAG $.on AS on TAG " +
	"$.ages AS age NUMERIC INDEXMISSING $.v AS v VECTOR HNSW 6 TYPE FLOAT64 DIM 2 DISTANCE_METRIC L2 " +
	"$.w AS w VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"

func users() map[string][]string {
	return map[string][]string{
		"u1": {`{"name":"Ann \"A\"","notes":["red fox","blue owl"],"tags":["a,b","c"],"on":true,"ages":[3,40],"w":[[9,9],[1,1]]}`},
		"u2": {`{"ages":null,"w":[3,0]}`},
		"u3": {`{"ages":"3"}`},
		"u4": {`{"w":[1,2,3]}`},
		"u5": {`{"name":{}}`},
	}
}

func TestJSON(t *testing.T) {
	x := newIndex(t, userSchema)
	checkLines(t, `
* ; NOCONTENT                                  → 2: u1 u2
"blue owl" ; NOCONTENT                         → 1: u1
"fox blue" ; NOCONTENT                         → 0:
@tags:{a\,b} @on:{true} @age:[39 41] ; NOCONTENT → 1: u1
@tags:{a}                                      → 0:
ismissing(@age)                                → 1: u2($={"ages":null,"w":[3,0]})
ann ; RETURN 6 name tags on $.ages AS a        → 1: u1(name=Ann "A" tags=a,b on=1 a=[3,40])
ann ; RETURN 2 tags $.none DIALECT 3           → 1: u1(tags=["a,b","c"])
*=>[KNN 5 @w $v AS d] ; RETURN 1 d             → 2: u1(d=1) u2(d=4)
`, func(request string) string { return searchText(x, users(), request) })
	if c := x.Count(&memory{documents: users()}); c.Documents != 2 || c.Failures != 3 || c.LastKey != "u5" {
		t.Errorf("the census is %+v", c)
	}
}

// TestAggregateJSONArrays: in dialect 3 a reply has all values of a path, and steps use the first.
func TestAggregateJSONArrays(t *testing.T) {
	x := newIndex(t, "ON JSON SCHEMA $.n[*] AS n NUMERIC $.g AS g TAG")
	documents := map[string][]string{"a": {`{"n":[10,1],"g":"x"}`}, "b": {`{"n":[9],"g":"x"}`}}
	checkLines(t, `
* ; SORTBY 1 @n DIALECT 3                          → (n=[9])(n=[10,1])
* ; GROUPBY 1 @g REDUCE SUM 1 @n AS s DIALECT 3    → (g=["x"] s=19)
* ; FILTER @n>9&&@g=="x" APPLY @n*2 AS d DIALECT 3 → (n=[10,1] g=["x"] d=20)
`, func(request string) string { return aggregateText(x, documents, request) })
}

func TestAggregate(t *testing.T) {
	x := newIndex(t, bookSchema)
	checkLines(t, `
* ; LOAD 2 @__key @extra                                     → (__key=b1)(__key=b2 extra=e)(__key=b3)
* ; LIMIT 0 1 SORTBY 2 @year DESC                            → (year=1965)
* ; SORTBY 2 @year DESC MAX 2                                → (year=1965)(year=1815)
* ; APPLY floor(@year/100)+1 AS c FILTER @c>=20·&&·!(@c==21) → (year=1965 c=20)
* ; FILTER !exists(@year) LOAD 1 title                       → (title=Über Planet)
emma ; APPLY 2+3*4^2-10%4-(1-2) AS n                         → (n=49)
emma ; APPLY format("%s:%s%%",upper(@title),substr(@year,1,2)) AS s LIMIT 0 1 → (title=emma year=1815 s=EMMA:81%)
dune ; APPLY geodistance(@at,13.4,52.5) AS m                 → (at=13.4,52.5 m=0)
* ; GROUPBY 0 REDUCE COUNT 0 REDUCE AVG 1 @year AS a         → (__generated_aliascount=3 a=1890)
* ; GROUPBY 0 REDUCE TOLIST 1 @year AS l REDUCE STDDEV 1 @year AS s → (l=1815+1965 s=106.066017178)
* ; GROUPBY 0 REDUCE FIRST_VALUE 4 @title BY @year DESC AS t REDUCE QUANTILE 2 @year 0.5 AS q → (t=dune q=1815)
@year>0 ; APPLY split(lower(@genre)) AS g GROUPBY 1 @g REDUCE MAX 1 @year AS y → (g=novel y=1965)(g=romance y=1815)(g=science fiction y=1965)
*=>[KNN 1 @v $v AS d] ; APPLY (2-@d)/2 AS s                  → (d=0 s=1)
planet ; ADDSCORES SORTBY 2 @__score DESC APPLY floor(@__score*100) AS __score → (__score=63)(__score=46)
* ; SORTBY 1 @title                                          → (title=dune)(title=emma)(title=über planet)
* ; SORTBY 1 @title LOAD 1 @title                            → (title=Emma)(title=dune)(title=Über Planet)
emma ; APPLY substr(@year,1,-1) AS s                         → (year=1815 s=81)
* ; GROUPBY 0 REDUCE FIRST_VALUE 4 @title BY @year DOWN      → REDUCE FIRST_VALUE with these arguments is not supported
* ; APPLY @extra AS e                                        → Property `+"`extra`"+` not loaded nor in pipeline
* ; GROUPBY 1 @year SORTBY 1 @title                          → Property `+"`title`"+` not loaded nor in pipeline
* ; APPLY @title*2 AS e                                      → Could not convert value `+"`emma`"+` to a number
* ; APPLY unknown(@year) AS e                                → The function unknown with these arguments is not supported
`, func(request string) string { return aggregateText(x, books(), request) })
}

func TestAggregateCountsSkippedRows(t *testing.T) {
	x := newIndex(t, bookSchema)
	checkLines(t, `
* ; LIMIT 0 0                                  → 0 of 3
* ; SORTBY 1 @year MAX 1                       → 1 of 3
* ; FILTER @year>0 LIMIT 1 5                   → 1 of 2
* ; LIMIT 0 2 GROUPBY 1 @year LIMIT 0 1        → 1 of 2
`, func(request string) string {
		g := parser(t, ParseAggregation, x, request)()
		rows, _ := g.Run(&memory{documents: books()})
		return fmt.Sprint(len(rows), " of ", len(rows)+g.Skipped)
	})
}

// FuzzRequest checks that no query or option causes a panic other than that of a limit, and that
// an Inverted gives the same answers.
func FuzzRequest(f *testing.F) {
	f.Add("run* | spice ; HIGHLIGHT TAGS a b SUMMARIZE FRAGS 2 LEN 3 SCORER TFIDF")
	f.Add(`@genre:({novel}|{b}) ; APPLY parsetime(timefmt(day(@year),"%F·%j"),"%F") AS d WITHCURSOR COUNT 1`)
	for _, seed := range []string{
		`@title|body:(a* | -"b c") ~%d% ; SLOP 1 DIALECT 1`, `(@genre:{a\ b|*c*} @year:[(1 +inf])=>[KNN 2 @v $v AS d]=>{$EF_RUNTIME:1}`,
		`@w:[VECTOR_RANGE 9 $v]=>{$yield_distance_as:d} ismissing(@age) ; RETURN 3 $..* AS x SORTBY d`, `w'a?\*' @at:[1 2 3 km] @year!=3`,
		`* ; LOAD * APPLY split(format("%s",substr(@title,-1,2^3))) AS a FILTER @year>1||!@a GROUPBY 1 @a REDUCE QUANTILE 2 @year 1`,
	} {
		f.Add(seed)
	}
	bookIndex, userIndex := newIndex(f, bookSchema), newIndex(f, userSchema)
	indexedBooks, indexedUsers := newIndexedMemory(bookIndex, books()), newIndexedMemory(userIndex, users())
	f.Fuzz(func(t *testing.T, request string) {
		defer func() {
			if reason := recover(); reason != nil && reason != (overLimit{}) {
				panic(reason)
			}
		}()
		indexedBooks.compare(t, requestArguments(request))
		indexedUsers.compare(t, requestArguments(request))
	})
}

// FuzzDefinition checks that an accepted definition can be read back and used.
func FuzzDefinition(f *testing.F) {
	f.Add(bookSchema)
	f.Add(userSchema)
	f.Add(`FILTER @year>1900||startswith(@__key,"b3") LANGUAGE german SCHEMA title TEXT`)
	f.Add("STOPWORDS 1 a SCORE 0.5 SCORE_FIELD year SCHEMA title TEXT SORTABLE UNF")
	f.Fuzz(func(t *testing.T, definition string) {
		Decode("i", definition)
		if _, err := ParseIndex("i", argumentsOf(strings.Fields(definition)...)); err != nil {
			return
		}
		if x := newIndex(t, definition); x.OnJSON {
			newIndexedMemory(x, users()).compare(t, requestArguments("ann"))
		} else {
			newIndexedMemory(x, books()).compare(t, requestArguments("emma"))
		}
	})
}
