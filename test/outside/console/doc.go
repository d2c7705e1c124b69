// Package console tests the web console as people use it: in a browser, by mouse and by keyboard,
// on a wide screen and on a phone.
package console
