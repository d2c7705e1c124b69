package clients

import "testing"

func TestLoginAfterAChangeOfUsers(t *testing.T) {
	type outdated struct{ withoutPassword, withPassword, withPasswordAtStartup bool }
	for kind, want := range map[loginKind]outdated{
		noLogin:       {withoutPassword: true},
		implicitLogin: {withPasswordAtStartup: true},
		explicitLogin: {},
	} {
		l := login{kind: kind}
		if got := (outdated{l.isOutdated(false, false), l.isOutdated(true, false), l.isOutdated(true, true)}); got != want {
			t.Errorf("a login of kind %d is outdated %+v, want %+v", kind, got, want)
		}
	}
}
