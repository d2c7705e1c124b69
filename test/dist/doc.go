// Package dist runs the files in dist/ as processes: the pods of the Kubernetes manifest, started
// in order as a StatefulSet does, and the services of the compose file. It compares the alert rules
// and the dashboard with /metrics. install.sh installs the Debian package and runs the command line
// of its service.
package dist
