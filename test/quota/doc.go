// Package quota fills a node beyond its quota, as users do, and frees the space again.
package quota
