package main

import "slices"

// cutDefaults takes "--defaults options --" off the front of a command line. An image of a container names its directory and addresses that way.
// The user's arguments follow, and may begin with a file or a tool as they do without an image.
func cutDefaults(args []string) (defaults, rest []string) {
	if len(args) == 0 || args[0] != "--defaults" {
		return nil, args
	}
	end := slices.Index(args, "--")
	if end < 0 {
		return args[1:], nil
	}
	return args[1:end], args[end+1:]
}
