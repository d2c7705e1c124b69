package clients

import "testing"

// TestSubcommandsAreASCII: letters that only Unicode folds to K and S do not match a subcommand's
// name. Apply would not recognize such a name, and would stop on every member, again at each
// startup.
func TestSubcommandsAreASCII(t *testing.T) {
	c := startNode(t).dial(t)
	c.Want("LEASE \u212aEEPALIVE 1", "(error) ERR unknown subcommand '\u212aEEPALIVE'. Try LEASE HELP.")
	c.Want("MULTI", "OK")
	c.Want("MEMORY U\u017fAGE a", "(error) ERR unknown subcommand 'U\u017fAGE'. Try MEMORY HELP.")
	c.Want("EXEC", "(error) EXECABORT Transaction discarded because of previous errors.")
	c.Want("SET a 1", "OK")
}
