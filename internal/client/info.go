package client

import (
	"strconv"
	"strings"
)

// InfoFields reads the lines "name:value" of a reply to INFO.
func InfoFields(text string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields
}

// Number reads a decimal number. It returns 0 for any other text, such as the missing field of an
// older member.
func Number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
