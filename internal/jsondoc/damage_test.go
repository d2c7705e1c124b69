package jsondoc

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestDamagedTextsAgainstEncodingJSON(t *testing.T) {
	const intact = `{"a": [-1.5e+1, true, null], "b": {"c": "x\n\u00e9\ud83d\ude00"}, "a": 0}`
	for i := range len(intact) {
		texts := []string{intact[:i], intact[:i] + intact[i+1:]}
		for _, c := range "\"\\,:}]0d-. \x01" {
			texts = append(texts, intact[:i]+string(c)+intact[i+1:])
		}
		for _, text := range texts {
			var decoded any // a lone surrogate becomes the replacement character
			want := json.Unmarshal([]byte(text), &decoded) == nil && !strings.Contains(fmt.Sprint(decoded), "\ufffd")
			if _, err := Parse(new(Work), []byte(text)); (err == nil) != want {
				t.Errorf("Parse(%q): %v, but valid: %v", text, err, want)
			}
		}
	}
}

func TestEqualValues(t *testing.T) {
	classes := [][]string{
		{`0.0`, `-0.0`}, {`0.5`}, {`9007199254740992`}, {`9007199254740993`}, {`[1,2]`}, {`[2,1]`}, {`[1]`},
		{`{"a":1,"b":[0.0]}`, `{"b":[-0.0],"a":1}`}, {`{"a":2,"b":[0.0]}`}, {`{"a":1,"c":[0.0]}`}, {`{"a":1}`},
	}
	for _, class := range classes {
		for _, other := range slices.Concat(classes...) {
			if got := Equal(new(Work), []byte(class[0]), []byte(other)); got != slices.Contains(class, other) {
				t.Errorf("Equal(%s, %s) = %v", class[0], other, got)
			}
		}
	}
}

// TestWorkStopsAtEveryStep: wherever a limit strikes, the result is its error and never a document.
func TestWorkStopsAtEveryStep(t *testing.T) {
	errLimit := errors.New("over the limit")
	path, _ := ParsePath([]byte(`$..[?(@.s=~"x")]`))
	merge := func(w *Work) ([]byte, error) {
		doc, err := Parse(w, []byte(`[{"s":1e3,"s":"x\n","inner":{"s":"x"}}]`))
		if err != nil {
			return nil, err
		}
		matches, err := path.Select(w, nil, doc)
		if err != nil {
			return nil, err
		}
		e := Editor{Doc: doc, Work: w}
		e.Merge(matches, []byte(`{"s":null,"n":1}`))
		doc, _, err = e.Result(1 << 10)
		return doc, err
	}
	for limit := 0; ; limit++ {
		w, used := &Work{steps: checkSteps}, 0
		w.Check = func(int, int) error {
			w.steps = checkSteps // so that the next step is checked too
			if used++; used > limit {
				return errLimit
			}
			return nil
		}
		switch doc, err := merge(w); {
		case used <= limit && string(doc) == `[{"inner":{"n":1},"n":1}]`:
			return
		case err != errLimit || doc != nil:
			t.Fatalf("with a limit of %d checks: %s, %v", limit, doc, err)
		}
	}
}
