// Package thaw freezes real members while their clients leave, and checks what runs afterward.
// test/timing has the cases that need no kernel: members that are cut off, and exact times.
package thaw
