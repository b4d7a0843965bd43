package kube

import (
	"context"
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

// deletePods deletes pods, given by name or by a selector flag, and waits until they are gone.
func (r *release) deletePods(pods string) {
	r.Helper()
	r.deletePodsWithin(poll, pods)
}

// deletePodsWithin is [release.deletePods] with another time limit. It waits for the pods' UIDs to
// disappear. The wait of kubectl delete can miss a deletion and hang, if a StatefulSet immediately
// creates a pod with the same name.
func (r *release) deletePodsWithin(limit wait.Poller, pods string) {
	r.Helper()
	const listUIDs = "kubectl get pods --no-headers -o custom-columns=UID:.metadata.uid "
	deleted := strings.Fields(r.run(listUIDs + pods))
	if len(deleted) == 0 {
		r.Fatalf("no pod matches %q", pods)
	}
	r.run("kubectl delete pods --wait=false " + pods)
	limit.For(r.T, "the deleted pods are gone", func(context.Context) error {
		present, err := try(listUIDs)
		for _, uid := range deleted {
			if strings.Contains(present, uid) {
				return fmt.Errorf("the pod with UID %s still exists", uid)
			}
		}
		return err
	})
}

// cordonHosts keeps new pods from starting until the result is called.
func (r *release) cordonHosts() (uncordon func()) {
	r.Helper()
	r.run("kubectl cordon node{1,2,3}")
	return func() { r.run("kubectl uncordon node{1,2,3}") }
}
