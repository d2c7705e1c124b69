// Package group has the simulation of whole groups: real nodes of package simnode, an operator who
// follows the manual, clients, and a model of what the manual promises. The model shares no code
// with the product. docs/design/simulation.md is the manual.
package group
