package lua

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// show prints a value as the tests write it.
func show(v Value) string {
	switch v.Kind() {
	case KindString:
		return fmt.Sprintf("%q", v.str().text)
	case KindNumber:
		return FormatNumber(v.float())
	case KindBoolean:
		return fmt.Sprint(v.Truth())
	case KindTable:
		t := v.table()
		var all []string
		for key, value, _ := t.Next(Nil); !key.IsNil(); key, value, _ = t.Next(key) {
			all = append(all, show(key)+"="+show(value))
		}
		return "{" + strings.Join(all, " ") + "}"
	}
	return v.Kind().String()
}

// runText runs a text, and shows what it returns or raises.
func runText(s *State, text string) string {
	chunk, err := Compile("@user_script", text)
	if err != nil {
		return "error: " + err.Error()
	}
	results, err := s.Run(s.Load(chunk), DefaultLimits)
	if err != nil {
		return "error: " + err.Error()
	}
	var all []string
	for _, v := range results {
		all = append(all, show(v))
	}
	return strings.Join(all, ", ")
}

// TestScripts runs testdata/*.txt. Each > begins a script, and the lines below it have the results,
// as a user would read them.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		s := NewState()
		s.AddBase()
		s.Freeze()
		var script []string
		for i, line := range strings.Split(string(text), "\n") {
			if part, ok := strings.CutPrefix(line, "> "); ok {
				script = append(script, part)
				continue
			}
			if len(script) == 0 {
				continue // a blank line or a comment
			}
			if got := runText(s, strings.Join(script, "\n")); got != line {
				t.Errorf("%s:%d: %s\ngives %s\nwant  %s", file, i+1, strings.Join(script, "\n"), got, line)
			}
			script = nil
		}
	}
}
