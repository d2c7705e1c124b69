package group

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

func (o *operator) readFile(path string) string {
	text, err := os.ReadFile(path)
	o.must(err)
	return string(text)
}

func (o *operator) writeFile(path, text string) {
	o.must(os.WriteFile(path+".new", []byte(text), 0o600))
	o.must(os.Rename(path+".new", path))
}

// linesOf returns the values of a file's directives. A user's line has the name "user NAME".
func linesOf(text string) map[string]string {
	lines := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name == "user" {
			name, value, _ = strings.Cut(value, " ")
			name = userPrefix + name
		}
		if name != "" && name[0] != '#' {
			lines[name] = value
		}
	}
	return lines
}

// setLine replaces or adds a line, or removes it if the value is "".
func setLine(text, name, value string) (edited string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, name+" ") {
			edited += strings.TrimSuffix(line, "\n") + "\n"
		}
	}
	if value != "" {
		edited += name + " " + value + "\n"
	}
	return edited
}

var sizePattern = regexp.MustCompile(`\b(\d+)([kmg])b\b`)

// plain returns a value without quotes and units, so that two values can be compared.
func plain(value string) string {
	return sizePattern.ReplaceAllStringFunc(strings.Trim(value, `"`), func(size string) string {
		parts := sizePattern.FindStringSubmatch(size)
		n, _ := strconv.Atoi(parts[1])
		return strconv.Itoa(n << (10 * (1 + strings.Index("kmg", parts[2]))))
	})
}

func passwordRule(password string, isHashed bool) string {
	if isHashed {
		return fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))
	}
	return ">" + password
}

var passwordPattern = regexp.MustCompile(`( [>#]\S+)+`)
