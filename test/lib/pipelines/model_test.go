package pipelines

import "testing"

func TestModelFindsLostDoubledAndReorderedWrites(t *testing.T) {
	for isJournal, values := range map[bool]map[string]bool{
		true: {"1 4 ": true, "1 2 4 ": true, "1 4 2 ": true,
			"1 ": false, "4 1 ": false, "1 1 4 ": false, "1 2 2 4 ": false, "1 3 4 ": false},
		false: {"4": true, "2": true, "1": false, "3": false, "": false},
	} {
		for value, isPossible := range values {
			k := keyModel{isJournal: isJournal}
			k.write("1", done)
			k.write("2", unknown)
			k.write("3", refused)
			k.write("4", done)
			if err := k.read(value); (err == nil) != isPossible {
				t.Errorf("read(%q) = %v", value, err)
			}
			if isPossible && k.read("1 ") == nil {
				t.Errorf("the value may go back from %q", value)
			}
		}
	}
}
