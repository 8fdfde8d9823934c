package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/nodelabel"
	"goosefs/kubernetes/internal/sidecar"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// reports tells the users of a dataset, by events of their pods and claims, what keeps a pod from starting or its writes from the source.
// They may not be allowed to look at the runtime, its pods or the volume.
type reports struct {
	*api
	events  *events
	faulted *sync.Map // see [buckets]
}

// A notice is an event, and which pods it concerns. Claims and volumes get all.
type notice struct {
	kind, reason, text string
	phases             []corev1.PodPhase
}

// noticesOf turns the status of a runtime into notices.
func noticesOf(runtime *unstructured.Unstructured) (all []notice) {
	pending := []corev1.PodPhase{corev1.PodPending}
	running := []corev1.PodPhase{corev1.PodPending, corev1.PodRunning}
	anyPhase := []corev1.PodPhase{corev1.PodPending, corev1.PodRunning, corev1.PodSucceeded, corev1.PodFailed}
	add := func(kind, reason, message string, phases []corev1.PodPhase) {
		all = append(all, notice{kind, reason, fmt.Sprintf("Dataset %s in namespace %s: %s", runtime.GetName(), runtime.GetNamespace(), message), phases})
	}
	if reason, message := conditionOfType(runtime, "Stored"); reason != "" {
		add(corev1.EventTypeWarning, reason, message, anyPhase)
	}
	switch reason, message := readiness(runtime); {
	case reason == "NotStored":
		add(corev1.EventTypeWarning, reason, message, anyPhase)
	case reason == "", runtime.GetAnnotations()[supersededAt] != "", !runtime.GetDeletionTimestamp().IsZero(): // it is not for new pods
	case reason == "Serving" && len(all) > 0:
	case reason == "Serving":
		add(corev1.EventTypeNormal, reason, message, nil)
	case reason == "Starting" && !strings.Contains(message, "; pod "): // see [plan.Seen.PendingPod]
		add(corev1.EventTypeNormal, reason, message, pending)
	case reason == "Starting", reason == "Refused", reason == "NoWorkers":
		add(corev1.EventTypeWarning, reason, message, pending)
	default:
		add(corev1.EventTypeWarning, reason, message, running)
	}
	return all
}

// startsWithin is how long a pod is pending before its node is examined.
const startsWithin = 10 * time.Second

// Reconcile reports on one runtime.
func (r *reports) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	runtime, err := r.findObject(ctx, "GooseFSRuntime", request.NamespacedName)
	if runtime == nil {
		return ctrl.Result{}, err
	}
	all, err := r.usersOf(ctx, runtime)
	if err != nil {
		return ctrl.Result{}, err
	}
	notices, next, examined := noticesOf(runtime), later, map[string]notice{}
	_, troubled := r.faulted.Load(r.bucketOf(runtime))
	for _, u := range all.pods {
		// A container that the runtime cannot start leaves its pod running.
		if u.Spec.NodeName == "" || u.Status.Phase != corev1.PodPending && (u.Spec.HostUsers == nil || *u.Spec.HostUsers || !u.needsDriver()) {
			continue
		}
		if u.Status.Phase == corev1.PodPending {
			next = retry
		}
		if time.Since(u.CreationTimestamp.Time) < startsWithin {
			continue
		}
		n, err := r.examine(ctx, runtime, u, examined)
		if err != nil {
			return ctrl.Result{}, err
		}
		if n.text != "" {
			own := users{pods: []user{u}, volumes: slices.DeleteFunc(slices.Clone(all.volumes), func(v *corev1.PersistentVolume) bool { return !isClaimed(v, u) })}
			r.events.notify(ctx, own, n)
			troubled = true
		}
	}
	for _, n := range notices {
		if n.reason != "Serving" || !troubled {
			r.events.notify(ctx, all, n)
		}
	}
	return ctrl.Result{RequeueAfter: next}, nil
}

func isClaimed(volume *corev1.PersistentVolume, by user) bool {
	ref, claim := volume.Spec.ClaimRef, by.volume.PersistentVolumeClaim
	return ref != nil && claim != nil && ref.Namespace == by.Namespace && ref.Name == claim.ClaimName
}

// examine finds what keeps a pod from its mount on its node. nodes has the results that hold for all pods of a node.
func (r *reports) examine(ctx context.Context, runtime *unstructured.Unstructured, u user, nodes map[string]notice) (notice, error) {
	warning := func(reason, text string) notice {
		return notice{corev1.EventTypeWarning, reason, text, []corev1.PodPhase{u.Status.Phase}}
	}
	userNamespace := u.Spec.HostUsers != nil && !*u.Spec.HostUsers
	if n, known := nodes[u.Spec.NodeName]; known && !userNamespace && !sidecar.Serves(u.volume) {
		return n, nil
	}
	var pod corev1.Pod
	var node corev1.Node
	if err := r.Fresh.Get(ctx, client.ObjectKeyFromObject(u), &pod); err != nil {
		return notice{}, client.IgnoreNotFound(err)
	}
	if sidecar.Serves(u.volume) {
		if i := slices.IndexFunc(pod.Status.InitContainerStatuses, func(s corev1.ContainerStatus) bool { return s.Name == u.volume.Name }); i >= 0 {
			if why := containerProblem(pod.Status.InitContainerStatuses[i]); why != "" {
				return warning("NoMount", fmt.Sprintf("pod %s: %s", pod.Name, why)), nil
			}
		}
		return notice{}, nil
	}
	if err := r.Fresh.Get(ctx, client.ObjectKey{Name: u.Spec.NodeName}, &node); err != nil {
		return notice{}, client.IgnoreNotFound(err)
	}
	if why := userNamespaceProblem(&pod, &node); why != "" || u.Status.Phase != corev1.PodPending {
		return warning("NoIDMap", why), nil
	}
	why, err := r.whyNoMount(ctx, runtime, &node)
	nodes[node.Name] = warning("NoMount", why)
	return nodes[node.Name], err
}

// whyNoMount says why a node has no driver, or no mount of a runtime. It is empty if both run, or are starting.
func (r *reports) whyNoMount(ctx context.Context, runtime *unstructured.Unstructured, node *corev1.Node) (string, error) {
	const orSidecar = "or give the pod the label " + sidecar.Label + `: "true"`
	var drivers corev1.PodList
	err := r.Fresh.List(ctx, &drivers, client.InNamespace(r.namespace()), client.MatchingLabels{"app": demand.DriverApp}, client.MatchingFields{"spec.nodeName": node.Name})
	switch {
	case err != nil:
		return "", err
	case len(drivers.Items) == 0:
		return fmt.Sprintf("node %s has no driver of goosefs: choose another node, %s", node.Name, orSidecar), nil
	case podProblem(&drivers.Items[0]) != "":
		return fmt.Sprintf("the driver on node %s does not run: %s", node.Name, podProblem(&drivers.Items[0])), nil
	}
	var set appsv1.DaemonSet
	if own, err := r.getOwn(ctx, runtime, "-fuse", &set); !own {
		return "", err
	}
	wanted := labels.Set(set.Spec.Template.Spec.NodeSelector)
	onDemand := nodelabel.Mount(client.ObjectKeyFromObject(runtime))
	if !labels.SelectorFromSet(wanted).Matches(labels.Merge(node.Labels, labels.Set{onDemand: "true"})) {
		return fmt.Sprintf("spec.fuse.nodeSelector of the GooseFSRuntime %s keeps its mount from node %s: choose another node, %s", runtime.GetName(), node.Name, orSidecar), nil
	}
	pods, err := r.podsOf(ctx, runtime)
	if i := slices.IndexFunc(pods["fuse"], func(p corev1.Pod) bool { return nodeOf(&p) == node.Name }); i >= 0 {
		mount := &pods["fuse"][i]
		switch why := podProblem(mount); {
		case why == "":
			return "", nil
		case mount.Spec.NodeName == "":
			return fmt.Sprintf("node %s has no room for the mount: make room there, or delete this pod so that it goes elsewhere: %s", node.Name, why), nil
		default:
			return fmt.Sprintf("the mount on node %s does not run: %s", node.Name, why), nil
		}
	}
	if err != nil || wanted.Has(onDemand) && node.Labels[onDemand] == "" {
		return "", err
	}
	if why := r.whyNoPod(ctx, &set); why != "" || set.Status.CurrentNumberScheduled < set.Status.DesiredNumberScheduled {
		return why, nil
	}
	if set.Spec.Template.Spec.Affinity == nil && nodelabel.Admits(node, &set.Spec.Template.Spec) { // it is about to be made
		return "", nil
	}
	return fmt.Sprintf("node %s has no mount: see the tolerations and the affinity in spec.fuse of the GooseFSRuntime %s, %s", node.Name, runtime.GetName(), orSidecar), nil
}

// nodeOf returns the node of a DaemonSet's pod, also before it is scheduled.
func nodeOf(pod *corev1.Pod) string {
	if a := pod.Spec.Affinity; pod.Spec.NodeName == "" && a != nil && a.NodeAffinity != nil && a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution != nil {
		for _, term := range a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
			if len(term.MatchFields) == 1 && len(term.MatchFields[0].Values) == 1 {
				return term.MatchFields[0].Values[0]
			}
		}
	}
	return pod.Spec.NodeName
}

// notify makes the events of a notice.
func (e *events) notify(ctx context.Context, to users, n notice) {
	var objects []client.Object
	for _, volume := range to.volumes {
		objects = append(objects, volume)
		var claim corev1.PersistentVolumeClaim
		if ref := volume.Spec.ClaimRef; ref != nil && volume.Status.Phase != corev1.VolumeReleased &&
			e.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, &claim) == nil {
			objects = append(objects, &claim)
		}
	}
	for _, u := range to.pods {
		// A pod hears that all is well only after a warning.
		if slices.Contains(n.phases, u.Status.Phase) || n.reason == "Serving" && e.hasTrouble(u) {
			objects = append(objects, u.Pod)
		}
	}
	for _, object := range objects {
		if n.kind == corev1.EventTypeWarning {
			e.noteTrouble(object)
		} else if n.reason == "Serving" && e.hasTrouble(object) {
			e.forget(object)
		}
		e.event(object, n.kind, n.reason, n.text)
	}
}
