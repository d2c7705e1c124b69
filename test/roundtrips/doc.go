// Package roundtrips counts for how many round trips between nodes typical clients wait, and
// compares that with testdata/main.txt.
//
// It measures no time. The network stands still until all nodes are idle, and then delivers what
// they have sent. Two such steps are one round trip. Background work of the nodes can only add
// steps, so a cell that is too high is counted again.
//
//	make suite NAME=roundtrips
//	make suite NAME=roundtrips ARGS="-record main"
//	make suite NAME=roundtrips ARGS="-record other -program /usr/bin/redoubt"
package roundtrips
