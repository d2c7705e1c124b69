// Package roundtrips counts for how many round trips between nodes typical clients wait, and
// compares that with testdata/main.txt. The other files there are those of earlier releases.
//
// It measures no time. The network stands still until all nodes are idle, and then delivers what
// they have sent. Two such steps are one round trip. Background work of the nodes can only add
// steps, so a cell that is too high is counted again.
//
//	make suite NAME=roundtrips
//	make suite NAME=roundtrips ARGS="-record main"
//	make suite NAME=roundtrips ARGS="-record 0.10.0 -program /usr/bin/redoubt -local learner"
package roundtrips
