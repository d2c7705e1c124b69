package lint

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// retiredWords may not be part of a declared name or a file name. Each has what to use instead.
var retiredWords = map[string]string{
	"fault faults":       "err or errReply",
	"place places":       "position, offset or cursor",
	"question questions": "request or readIndexRequest",
	"asker":              "requester",
	"room rooms":         "admission, or capacity for a buffer",
	"past":               "history or oldVersion",
	"held kept":          "pinned (by a reader), retained (by history) or locked",
	"late":               "deferred or overdue",
	"tell tells told":    "notify or report",
	"news ears":          "events or subscribers",
	"heard met":          "peerStatus or lastHello",
	"least most":         "min or max",
	"life":               "ttl or ctx",
	"judge judged":       "check",
	"verdict fate":       "decision or outcome",
	"turn turns":         "iteration",
	"seat seats":         "waitEntry",
	"fork forks forked":  "scratchStore or background",
	"draft drafts":       "stagedKey",
	"trial trials":       "boundedAttempt",
	"chore chores":       "maintenance",
	"figure figures":     "stats",
	"home":               "openStore or raftDir",
	"patient":            "deadlineReader, or what is true, as in deferLongReads",
	"kid kids":           "child",
	"litter":             "garbage",
	"errand errands":     "forwardedRequest",
	"gift":               "handoff",
	"spoiled":            "restartError",
	"antechamber":        "earlyPort",
	"intake":             "importer",
	"shelf":              "libraryCache",
	"beside":             "background or concurrent",
	"anew":               "again",
	"mend mended":        "fix",
}

// replacementOf is retiredWords by single words.
var replacementOf = func() map[string]string {
	byWord := map[string]string{}
	for words, replacement := range retiredWords {
		for word := range strings.FieldsSeq(words) {
			byWord[word] = replacement
		}
	}
	return byWord
}()

// standardPhrases contain a retired word in its ordinary sense.
var standardPhrases = []string{"at least", "at most", "in place"}

var wordPattern = regexp.MustCompile(`[A-Z]+[a-z]*|[a-z]+`)

// retiredWord returns the first retired word of a name and its replacement, or empty strings.
// Tests inject faults, so they may use that word.
func retiredWord(name string, inTest bool) (word, replacement string) {
	previous := ""
	for _, word := range wordPattern.FindAllString(name, -1) {
		word = strings.ToLower(word)
		replacement, retired := replacementOf[word]
		if retired && !slices.Contains(standardPhrases, previous+" "+word) && !(inTest && strings.HasPrefix(word, "fault")) {
			return word, replacement
		}
		previous = word
	}
	return "", ""
}

// declaredNames returns the identifiers that a file declares, at any depth.
func declaredNames(file *ast.File) (names []*ast.Ident) {
	define := func(tok token.Token, targets ...ast.Expr) {
		for _, target := range targets {
			if name, ok := target.(*ast.Ident); ok && tok == token.DEFINE {
				names = append(names, name)
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			names = append(names, n.Name)
		case *ast.TypeSpec:
			names = append(names, n.Name)
		case *ast.ValueSpec:
			names = append(names, n.Names...)
		case *ast.Field:
			names = append(names, n.Names...)
		case *ast.AssignStmt:
			define(n.Tok, n.Lhs...)
		case *ast.RangeStmt:
			define(n.Tok, n.Key, n.Value)
		}
		return true
	})
	return names
}

// releasedNames have retired words. Programs may use them, and would gain nothing from a new name.
var releasedNames = []string{"acl.Judge", "acl.JudgeIn", "acl.Verdict", "rdb.Most", "resp.Most", "resp.Room", "server.ClientRoom"}

func TestVocabulary(t *testing.T) {
	for _, s := range sources(t) {
		inTest := s.test || under(s.dir, []string{"test"})
		if word, replacement := retiredWord(path.Base(s.name), inTest); word != "" {
			t.Errorf("%s: the file name has the retired word %q; use %s", s.name, word, replacement)
		}
		for _, name := range declaredNames(s.File) {
			word, replacement := retiredWord(name.Name, inTest)
			if word != "" && !slices.Contains(releasedNames, s.dir+"."+name.Name) {
				t.Errorf("%s: %s has the retired word %q; use %s", s.at(name), name.Name, word, replacement)
			}
		}
	}
}

func TestRetiredWord(t *testing.T) {
	for name, want := range map[string]string{
		"seenGift":      "gift",
		"KeptKeys":      "kept",
		"own_room.go":   "room",
		"errFault":      "fault",
		"syncLeast":     "least",
		"AtLeast":       "",
		"updateInPlace": "",
		"defaultValue":  "",
		"latest":        "",
	} {
		if got, _ := retiredWord(name, false); got != want {
			t.Errorf("retiredWord(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestDeclaredNames(t *testing.T) {
	s := snippet(t, "x/x.go", "type a struct{ b int }\nconst c = 1\nfunc d(e int) (f int) { g := h; for i := range j { k = l }; return }\n")
	var got string
	for _, name := range declaredNames(s.File) {
		got += name.Name
	}
	if want := "abcdefgi"; got != want {
		t.Errorf("declared names: %s, want %s", got, want)
	}
}
