package etcd

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// rollout is the chart under the real controller of StatefulSets. No pod runs, so the test writes
// their status, as a kubelet would.
type rollout struct{ *apiServer }

const memberSet = "db-redoubt-s0"

func newRollout(t *testing.T) rollout {
	r := rollout{newAPIServer(t)}
	r.start(startRedoubt(t))
	controller := must(process.Launch(filepath.Join(*kubernetesBin, "kube-controller-manager")+` --kubeconfig kubeconfig --secure-port 0
		--leader-elect=false --use-service-account-credentials --controllers statefulset-controller,garbage-collector-controller`, 0, r.dir))
	t.Cleanup(controller.Kill)
	return r
}

func TestHelmRolloutKeepsTheQuorum(t *testing.T) {
	r := newRollout(t)

	// Without the policy, Kubernetes deletes a second member.
	r.install("rolloutGuard.enabled=false")
	r.setReady(0, false)
	last := r.uid(2)
	r.restart()
	r.awaitReplacement(2, last)
	r.uninstall()

	// Some API servers never again follow a StatefulSet for a policy, once they have had no such
	// policy. The second installation then has only the policy that looks at pods.
	for _, replacements := range []int{10, 0} {
		r.install("rolloutGuard.enabled=true")
		uids := []string{r.uid(0), r.uid(1), r.uid(2)}
		keeps := func(ordinal int, when string) {
			t.Helper()
			if r.uid(ordinal) != uids[ordinal] {
				t.Fatalf("the rollout has deleted pod %d %s", ordinal, when)
			}
		}
		r.setReady(0, false)
		r.restart()
		r.await("the deletion is refused", func() bool {
			keeps(2, "while pod 0 was down")
			events := r.run("", "kubectl", "get", "events", "-o", "jsonpath={.items[*].message}")
			return strings.Contains(events, "another member is not ready")
		})
		r.run("", "kubectl", "delete", "events", "--all")
		for range replacements { // the controller creates the pod, and at once tries to delete the other one
			r.run("", "kubectl", "delete", "pod", memberSet+"-0", "--wait=false")
			uids[0] = r.awaitReplacement(0, uids[0])
			keeps(2, "while pod 0 was replaced")
		}
		r.setReady(0, true)
		r.awaitReplacement(2, uids[2])
		r.setReady(1, false) // a pod that is down may be replaced
		r.setReady(2, true)
		r.awaitReplacement(1, uids[1])
		r.setReady(1, true)
		if replacements == 0 { // it still has the old revision
			r.awaitReplacement(0, uids[0])
			r.setReady(0, true)
		}
		r.run("", "kubectl", "rollout", "status", "statefulset", memberSet)
		r.run("", "kubectl", "scale", "statefulset", memberSet, "--replicas", "0")
		r.awaitNoPods()
		r.uninstall()
	}
}

func (r rollout) install(value string) {
	r.run("", "helm", "install", "db", chart, "--set", "auth.secretName=password,"+value)
	// The controller waits longer after each refusal, but tries again after minReadySeconds.
	r.run("", "kubectl", "patch", "statefulset", memberSet, "-p", `{"spec": {"minReadySeconds": 1}}`)
	for ordinal := range 3 {
		r.awaitReplacement(ordinal, "")
		r.setReady(ordinal, true)
	}
	awaitPolicies()
}

func (r rollout) uninstall() {
	r.run("", "helm", "uninstall", "db")
	awaitPolicies()
	r.awaitNoPods()
}

func (r rollout) awaitNoPods() {
	r.Helper()
	r.await("the pods are gone", func() bool { return r.uid(0)+r.uid(1)+r.uid(2) == "" })
}

// awaitPolicies outlasts the second after which the API server loads its policies again.
func awaitPolicies() { time.Sleep(2 * time.Second) }

func (r rollout) restart() { r.run("", "kubectl", "rollout", "restart", "statefulset", memberSet) }

func (r rollout) uid(ordinal int) string {
	return r.run("", "kubectl", "get", "pod", fmt.Sprint(memberSet, "-", ordinal), "--ignore-not-found", "-o", "jsonpath={.metadata.uid}")
}

func (r rollout) setReady(ordinal int, isReady bool) {
	status := map[bool]string{true: "True", false: "False"}[isReady]
	r.run("", "kubectl", "patch", "pod", fmt.Sprint(memberSet, "-", ordinal), "--subresource", "status", "-p",
		fmt.Sprintf(`{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
			status, time.Now().Format(time.RFC3339)))
}

func (r rollout) awaitReplacement(ordinal int, old string) (uid string) {
	r.Helper()
	r.await(fmt.Sprint("there is a new pod ", ordinal), func() bool {
		uid = r.uid(ordinal)
		return uid != "" && uid != old
	})
	return uid
}

func (r rollout) await(what string, holds func() bool) {
	r.Helper()
	pace := time.Tick(200 * time.Millisecond) // kubectl takes CPU time that the server needs
	if process.Until(time.Minute, func() error {
		if <-pace; holds() {
			return nil
		}
		return errors.New(what)
	}) != nil {
		r.Fatalf("not in time: %s\n%s", what, r.run("", "kubectl", "get", "statefulsets,pods,events"))
	}
}
