package conf

// ForRestart returns what a process that restarts itself passes on to the next one: the directives
// of this node. Those of the group, and the users, are in the log. The values are bytes, since a
// password need not be UTF-8.
func (s *Set) ForRestart() map[string][]byte {
	values, view := map[string][]byte{}, s.View()
	for _, d := range Directives() {
		if isShared := d.Scope == Cluster && d.Meaning == Active || d.Name == "requirepass"; !isShared {
			values[d.Name] = []byte(view.Canonical(d.Name))
		}
	}
	return values
}

// AdoptAfterRestart restores what ForRestart has returned in the last process.
func (s *Set) AdoptAfterRestart(values map[string][]byte) error {
	var changes [][2]string
	for _, d := range Directives() {
		if value, ok := values[d.Name]; ok && string(value) != s.View().Canonical(d.Name) {
			changes = append(changes, [2]string{d.Name, string(value)})
		}
	}
	return s.Adopt(changes)
}
