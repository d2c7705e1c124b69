package main

import "slices"

// splitDefaults removes a leading "--defaults options --" from a command line. A container image
// sets its directory and addresses that way. The user's arguments follow, and may begin with a file
// or a subcommand as usual.
func splitDefaults(args []string) (defaults, rest []string) {
	if len(args) == 0 || args[0] != "--defaults" {
		return nil, args
	}
	end := slices.Index(args, "--")
	if end < 0 {
		return args[1:], nil
	}
	return args[1:end], args[end+1:]
}
