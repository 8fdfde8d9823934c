package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// clusters reads what a cluster is to be from its objects, and connects to its masters.
type clusters struct {
	*api
	events   *events
	sessions *sessions
}

// read understands the two objects, and the Secrets that the Dataset refers to.
func (cs *clusters) read(ctx context.Context, runtime, dataset *unstructured.Unstructured) (plan.Cluster, error) {
	if uri := plan.ReferenceURI(dataset); uri != "" {
		return plan.Cluster{}, fmt.Errorf("a Dataset that mounts %s uses the runtime of that Dataset: delete the GooseFSRuntime %s", uri, runtime.GetName())
	}
	datasetDoc, ignored, err := parse(dataset, dataset.Object["spec"])
	if err != nil {
		return plan.Cluster{}, err
	}
	spec, noWorkers := plan.WithoutZeroReplicas(runtime.Object["spec"])
	runtimeDoc, ignoredOfRuntime, err := parse(runtime, spec)
	if err != nil {
		return plan.Cluster{}, err
	}
	if noWorkers {
		runtimeDoc.Runtime.Replicas = 0
	}
	ignored = append(ignored, ignoredOfRuntime...)
	secrets, err := cs.secrets(ctx, dataset)
	if err != nil {
		return plan.Cluster{}, err
	}
	d, r, _, err := manifest.Bind(append(secrets, datasetDoc, runtimeDoc), "")
	if err != nil {
		return plan.Cluster{}, plainly(err)
	}
	pods, err := plan.PodsOf(runtime.Object["spec"], dataset.Object["spec"])
	if len(ignored) > 0 {
		cs.events.note(runtime, "Ignored", "%s", plan.IgnoredText(ignored))
	}
	var native plan.Native
	d.Mounts, native = plan.SourcesOf(d, r)
	return plan.Cluster{
		Dataset: d, Runtime: r, Pods: pods, Native: native, Options: cs.Options,
		Owner: *metav1.NewControllerRef(runtime, runtime.GroupVersionKind()),
	}, err
}

// parse reads an object with the given spec as a manifest. ignored are its fields that have no effect.
func parse(u *unstructured.Unstructured, spec any) (doc manifest.Document, ignored []string, err error) {
	text, err := json.Marshal(map[string]any{
		"apiVersion": u.GetAPIVersion(), "kind": u.GetKind(), "spec": spec,
		"metadata": map[string]any{"name": u.GetName(), "namespace": u.GetNamespace()},
	})
	if err != nil {
		return doc, nil, err
	}
	docs, warnings, err := manifest.Parse(u.GetKind()+" "+u.GetName(), bytes.NewReader(text))
	if err != nil {
		return doc, nil, plainly(err)
	}
	return docs[0], plan.Ignored(docs[0], warnings), nil
}

// plainly is an error of a manifest without lines and columns: the object has none.
func plainly(err error) error {
	var refused *manifest.Error
	if !errors.As(err, &refused) {
		return err
	}
	short := *refused
	short.Line, short.Column = 0, 0
	return &short
}

// secrets are those that the mounts' encryptOptions refer to. They go to the masters, and nowhere else.
func (cs *clusters) secrets(ctx context.Context, dataset *unstructured.Unstructured) (docs []manifest.Document, err error) {
	for _, name := range plan.SecretsOf(dataset.Object["spec"]) {
		var secret corev1.Secret
		err := cs.Fresh.Get(ctx, client.ObjectKey{Namespace: dataset.GetNamespace(), Name: name}, &secret)
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("waits for the Secret %s, which the Dataset refers to: create it in namespace %s", name, dataset.GetNamespace())
		}
		if err != nil {
			return nil, fmt.Errorf("secret %s, which the Dataset refers to: %w", name, err)
		}
		data := map[string]string{}
		for key, value := range secret.Data {
			data[key] = strings.TrimRight(string(value), "\r\n")
		}
		docs = append(docs, manifest.Document{Secret: &manifest.Secret{Name: name, Namespace: dataset.GetNamespace(), Data: data}})
	}
	return docs, nil
}

// session is a client of the cluster that has the dataset; nil if there is none yet, and why.
func (cs *clusters) session(ctx context.Context, at client.ObjectKey) (s *session, cluster plan.Cluster, why string) {
	runtime, dataset := object("GooseFSRuntime"), object("Dataset")
	if cs.Get(ctx, at, dataset) != nil || cs.Get(ctx, at, runtime) != nil {
		return nil, cluster, fmt.Sprintf("waits for the Dataset and the GooseFSRuntime %s in namespace %s", at.Name, at.Namespace)
	}
	if phaseOf(dataset) != "Bound" {
		return nil, cluster, "waits until the Dataset " + at.Name + " is bound"
	}
	cluster, err := cs.read(ctx, runtime, dataset)
	if err == nil {
		s, err = cs.sessions.ofCluster(cluster)
	}
	if err != nil {
		return nil, cluster, err.Error()
	}
	return s, cluster, ""
}
