package conf

import "strings"

// IsSecret reports whether the value of a directive must be hidden: see Directive.Sensitive. name
// may be an alias, in any case. A user line is secret too, since it has passwords.
func (v *View) IsSecret(name string) bool {
	d, ok := v.Lookup(name)
	return ok && d.Sensitive || lowerASCII(name) == "user"
}

// hideSecret removes the value from a line that sets a secret. The line may be invalid.
func hideSecret(line string) string {
	end := strings.IndexAny(line, " \t\r\n\v\f=")
	if end < 0 || !Default().View().IsSecret(strings.Trim(line[:end], `"'`)) {
		return line
	}
	return line[:end] + " (redacted)"
}
