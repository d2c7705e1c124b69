package etcd

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/manual"
)

const chart = "../../../dist/helm/redoubt"

// serviceMonitors lets the API server store that kind. It checks only the fields that the chart
// uses.
const serviceMonitors = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
  metadata: {name: servicemonitors.monitoring.coreos.com},
  spec: {group: monitoring.coreos.com, scope: Namespaced, names: {kind: ServiceMonitor, plural: servicemonitors},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {
      spec: {type: object, required: [selector, endpoints], x-kubernetes-preserve-unknown-fields: true}}}}}]}}`

const policyAPI = "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy"

// TestHelmChart installs and upgrades the chart on a real API server, which here stores its objects
// in Redoubt. No pod runs: test/dist/pods.py tests what they do.
func TestHelmChart(t *testing.T) {
	a := newAPIServer(t)
	a.start(startRedoubt(t))
	a.run(serviceMonitors, "kubectl", "create", "-f", "-")
	a.run("", "kubectl", "wait", "--for", "condition=established", "crd", "--all")
	a.run("", "kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/warn=restricted")
	followManual(t, a)
	install := func(release, values, wantObjects string) {
		t.Helper()
		a.run(values, "helm", "lint", "--strict", "--set", "auth.secretName=password", "-f", "-", chart)
		args := []string{release, chart, "--set", "auth.secretName=password", "-f", "-"}
		manifests := a.run(values, "helm", append([]string{"template", "--api-versions", policyAPI}, args...)...)
		if !strings.Contains(manifests, "kind: ValidatingAdmissionPolicy") {
			t.Error("the rollout guard is missing")
		}
		a.run(values, "helm", append([]string{"upgrade", "--install"}, args...)...)
		// Warnings name violations of the Pod Security Standard, and deprecated fields.
		out := a.run(manifests, "kubectl", "apply", "--server-side", "--force-conflicts", "--dry-run=server", "--validate=strict", "-f",
			"-")
		if strings.Contains(out, "Warning") {
			t.Error(out)
		}
		got := a.run("", "kubectl", "get", "statefulset,service,job,pdb,networkpolicy,servicemonitor",
			"-l", "app.kubernetes.io/instance="+release, "-o", "jsonpath={.items[*].kind}")
		if got != wantObjects {
			t.Errorf("%s has the objects\n%s\nwant\n%s", values, got, wantObjects)
		}
	}
	const budget, twoServices = " PodDisruptionBudget", " Service Service"
	install("one", `{etcd: {enabled: true}}`, "StatefulSet"+twoServices+budget+" NetworkPolicy")
	install("one", `{replicas: 5, podDisruptionBudget: {enabled: false}, networkPolicy: {enabled: false}}`, "StatefulSet"+twoServices)
	install("one", `{replicas: 5, shards: 2}`, "StatefulSet StatefulSet"+twoServices+" Job"+budget+budget+" NetworkPolicy")
	for _, lower := range []string{"replicas=3,shards=2", "replicas=5,shards=1"} {
		out, err := a.attempt("", "helm", "upgrade", "one", chart, "--set", "auth.secretName=password,"+lower)
		if err == nil || !strings.Contains(out, "allowScaleDown") {
			t.Errorf("the upgrade to %s printed %q, want a refusal", lower, out)
		}
	}
	install("one", `{allowScaleDown: true}`, "StatefulSet"+twoServices+budget+" NetworkPolicy")
	install("one", `{local: {enabled: true}, tls: {secretName: tls}}`, "StatefulSet"+twoServices+" Service"+budget+" NetworkPolicy")
	everything := `shards: 2, clusterEnabled: true, tls: {secretName: tls}, config: {maxmemory: 1000000000, notify-keyspace-events: K$},
		backup: {url: "s3://bucket/prefix?region=a", credentialsSecretName: s3}, persistence: {storageClass: fast},
		nodeSelector: {disk: ssd}, tolerations: [{key: db, operator: Exists}], priorityClassName: high, podAnnotations: {a: b},
		networkPolicy: {clientsFrom: [{podSelector: {}}], metricsFrom: [{namespaceSelector: {}}]},
		restore: {url: /backups, toTime: "2027-01-08T17:03:11Z", identitySecretName: key}, spread: {zones: DoNotSchedule},
		serviceAccountName: backups, labels: {team: a}, podLabels: {team: b}, extraEnv: [{name: A, value: b}],
		extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: b}}], extraVolumeMounts: [{name: backups, mountPath: /backups}],
		affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {
			nodeSelectorTerms: [{matchExpressions: [{key: db, operator: Exists}]}]}}},
		serviceMonitor: {enabled: true, labels: {release: prometheus}}`
	everything = strings.ReplaceAll(everything, "\t", " ")
	for _, tag := range []string{"first", "second"} { // a Job cannot be changed, so the upgrade must replace it
		install(strings.Repeat("x", 38), "{image: {tag: "+tag+", pullSecrets: [registry]}, "+everything+"}",
			"StatefulSet StatefulSet"+twoServices+" Job"+budget+budget+" NetworkPolicy ServiceMonitor")
	}

	for args, want := range map[string]string{
		"db --set replicas=3":                                   "auth.secretName must name",
		"db --set auth.secretName=a,replica=5":                  "replica",
		"db --set auth.secretName=a,config.appendonly=true":     "appendonly",
		"db --set auth.secretName=a,etcd.enabled=true,shards=2": "needs shards: 1",
		"db --set auth.secretName=a,restore.url=/b,shards=2":    "needs toTime",
		"db --set auth.secretName=a,podLabels.shard=a":          "shard",
		strings.Repeat("x", 39) + " --set auth.secretName=a":    "longer than 46",
	} {
		out, err := a.attempt("", "helm", append(append([]string{"install"}, strings.Fields(args)...), chart)...)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("helm install %s printed %q, want a failure with %q", args, out, want)
		}
	}
}

// followManual runs the commands of docs/kubernetes.md, and installs the chart with its values.
func followManual(t *testing.T, a *apiServer) {
	has := func(object string, texts ...string) {
		t.Helper()
		got := a.run("", "kubectl", "get", object, "-o", "yaml")
		for _, text := range texts {
			if !strings.Contains(got, text) {
				t.Errorf("%s lacks %q:\n%s", object, text, got)
			}
		}
	}
	const set = "statefulset/db-redoubt-s0"
	a.shell(manual.Example(t, "kubernetes.md", "kubectl create secret generic redoubt "))
	a.shell(manual.Example(t, "kubernetes.md", "helm install"))
	has("secret/redoubt", "password: ")
	has(set, "key: password", manual.Example(t, "kubernetes.md", "docker push", "docker push", "image:"))

	a.shell(manual.Example(t, "kubernetes.md", "kubectl create secret generic redoubt-s3"))
	a.shell(manual.Example(t, "kubernetes.md", "helm upgrade"))
	has("secret/redoubt-s3", "AWS_ACCESS_KEY_ID: ", "AWS_SECRET_ACCESS_KEY: ")
	has(set, "s3://my-bucket/prod", "name: redoubt-s3", "registry.example")
	a.run("", "helm", "uninstall", "db")

	a.run(manual.Example(t, "kubernetes.md", "auth:"), "helm", "install", "db", chart, "-f", "-")
	has(set, "storage: 50Gi", "storageClassName: ssd", "memory: 8Gi", "4gb", "30m")
	has("service/db-redoubt", "port: 2379")
	has("servicemonitor", "db-redoubt")
	a.run("", "helm", "uninstall", "db")

	near := manual.Example(t, "local.md", "local:") + "\n" + manual.Example(t, "local.md", "service:")
	a.run(near, "helm", "install", "db", chart, "--set", "auth.secretName=redoubt,nodeSelector.pool=db", "-f", "-")
	has("service/db-redoubt", "trafficDistribution: PreferSameZone")
	has("service/db-redoubt-local", "trafficDistribution: PreferSameNode")
	has("daemonset/db-redoubt-local", "pool: web")
	has(set, "pool: db")
	a.run("", "helm", "uninstall", "db")

	a.run(manual.Example(t, "kubernetes.md", "backup:"), "helm", "install", "db", chart, "--set", "auth.secretName=redoubt", "-f", "-")
	has(set, "initContainers:", "2027-01-08T17:03:11Z", "secretName: redoubt-key", "name: redoubt-s3")
	a.run("", "helm", "uninstall", "db")
}
