// Package backup runs redoubt backup, restore and recover as an operator does: on running nodes, on
// stopped ones, and on nodes that were killed with the rest of their group.
package backup
