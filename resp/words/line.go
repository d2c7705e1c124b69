package words

import "strings"

// OneLine returns text with one space in place of each run of white space, so that it fits into an
// error reply or a line of the log.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
