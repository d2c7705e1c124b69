// Package manifests parses the files in dist for Kubernetes, Compose and Grafana with those
// projects' own types, which know every field. test/dist tests what the files do.
package manifests
