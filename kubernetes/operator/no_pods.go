package operator

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"goosefs/kubernetes/internal/diagnose"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// whyNoPod is the API server's reason against a pod of a StatefulSet or a DaemonSet; "" if it has none, or cannot be asked.
func (o *Operator) whyNoPod(ctx context.Context, object plan.Object) string {
	pod := plan.SamplePod(object)
	standardAccount := pod.Spec.ServiceAccountName == ""
	err := o.Create(ctx, pod, client.DryRunAll)
	if !apierrors.IsInvalid(err) && !apierrors.IsForbidden(err) {
		return ""
	}
	why := err.Error()
	switch {
	case strings.Contains(why, `cannot create resource "pods"`): // the operator's own rights
		return ""
	case standardAccount && strings.Contains(why, "service account"): // Kubernetes is about to make it
		return ""
	case strings.Contains(why, "violates PodSecurity"):
		why += fmt.Sprintf("; workers and mounts need root and folders of the nodes: kubectl label --overwrite namespace %s pod-security.kubernetes.io/enforce=privileged", object.GetNamespace())
	}
	return fmt.Sprintf("Kubernetes refuses the pods of %s %s: %s", kindOf(object), object.GetName(), why)
}

// explainPods tells why pods of a runtime are missing or do not start, and returns the reason for the first that Kubernetes refuses.
func (o *Operator) explainPods(ctx context.Context, runtime client.Object, objects []plan.Object) (refused string, err error) {
	for _, object := range objects {
		if plan.TemplateOf(object) == nil {
			continue
		}
		there, err := o.findIfOwn(ctx, runtime, object)
		if err != nil {
			return "", err
		}
		missing := false
		switch set := there.(type) {
		case *appsv1.StatefulSet:
			missing = set.Status.Replicas < *set.Spec.Replicas
		case *appsv1.DaemonSet:
			missing = set.Status.CurrentNumberScheduled < set.Status.DesiredNumberScheduled
		}
		if missing && refused == "" {
			refused = o.whyNoPod(ctx, object)
		}
	}
	if refused != "" {
		o.warn(runtime, "NoPods", "%s", refused)
	}
	var pods corev1.PodList
	if err := o.Fresh.List(ctx, &pods, client.InNamespace(runtime.GetNamespace()), client.MatchingLabels{"app": "goosefs", "release": runtime.GetName()}); err != nil {
		return "", err
	}
	for _, pod := range pods.Items {
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable {
				o.note(runtime, "NotScheduled", "pod %s waits for a node: %s", pod.Name, c.Message)
			}
		}
		if why := plan.WhyNoFolder(&pod); why != "" {
			o.warn(runtime, "NoFolder", "%s", why)
			refused = cmp.Or(refused, why)
		}
	}
	return refused, nil
}

// whyPending explains why a master or a worker does not run.
func whyPending(c plan.Cluster, pods []corev1.Pod) string {
	for _, pod := range pods {
		if why := diagnose.Pod(&pod); why != "" {
			return why
		}
	}
	return c.WhyPending(pods)
}
