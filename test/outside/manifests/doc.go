// Package manifests parses the files in dist for Kubernetes, Compose and Grafana with those
// projects' own types, which know every field. It is a separate module, because the server needs
// none of them. test/dist tests what the files do.
package manifests
