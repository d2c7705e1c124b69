package etcd

import "testing"

// TestHelmRolloutContinuesAfterRollback: the rollback removes the guard, so the API server keeps
// the StatefulSet as it was then, with a pod that is down.
func TestHelmRolloutContinuesAfterRollback(t *testing.T) {
	r := newRollout(t)
	r.install("rolloutGuard.enabled=false")
	upgrade := func() {
		r.run("", "helm", "upgrade", "db", chart, "--force-conflicts", "--set", "auth.secretName=password,image.tag=late")
		awaitPolicies()
	}
	uids := []string{r.uid(0), r.uid(1), r.uid(2)}
	upgrade()
	uids[2] = r.awaitReplacement(2, uids[2]) // it does not get ready
	r.run("", "helm", "rollback", "db")
	awaitPolicies()
	uids[2] = r.awaitReplacement(2, uids[2])
	r.setReady(2, true)

	upgrade()
	for ordinal := 2; ordinal >= 0; ordinal-- {
		r.awaitReplacement(ordinal, uids[ordinal])
		r.setReady(ordinal, true)
	}
}
