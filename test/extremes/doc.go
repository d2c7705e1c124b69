// Package extremes sends every command to a node with little memory, with arguments that are as
// large as possible.
package extremes
