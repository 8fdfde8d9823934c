package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/kubernetes/internal/apiservertest"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// TestMain is the operator when a test starts it as one.
func TestMain(m *testing.M) {
	if os.Getenv("GOOSEFS_TEST_OPERATOR") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// Each version of Kubernetes takes the manifests from its own kubectl, and the chart from helm. With the rights that these give it,
// the operator makes, changes and removes the objects of a runtime.
func TestVersions(t *testing.T) {
	for _, version := range []string{apiservertest.Oldest, apiservertest.Middle, apiservertest.Newest} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := apiservertest.StartEmpty(t, version)
			for range 2 {
				s.Must(t, "apply", "-k", ".")
			}
			s.AwaitCRDs(t)
			t.Run("Reconcile", func(t *testing.T) { reconcile(t, s, version) })
			if version != apiservertest.Oldest {
				t.Run("PodSecurity", func(t *testing.T) { podSecurity(t, s) })
			}
			t.Run("Chart", func(t *testing.T) { chart(t, s, version) })
		})
	}
}

// awaitSaying waits until kubectl prints what is wanted.
func awaitSaying(t *testing.T, s *apiservertest.Server, want string, args ...string) {
	t.Helper()
	apiservertest.Await(t, "kubectl "+strings.Join(args, " "), func() error {
		if said, err := s.Kubectl("", args...); strings.TrimSpace(said) != want {
			return fmt.Errorf("it says %q (error: %v), want %q", said, err, want)
		}
		return nil
	})
}

func reconcile(t *testing.T, s *apiservertest.Server, version string) {
	startOperator(t, s)
	s.Apply(t, `{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {placement: Exclusive, accessModes: [ReadWriteMany],
  mounts: [{mountPoint: "local:///mnt/data", name: data}]}}`,
		`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {replicas: 2,
  tieredstore: {levels: [{mediumtype: HDD, path: /mnt/disk1, quota: 1G}]},
  master: {replicas: 3, volumeClaimTemplates: [{metadata: {name: journal}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}}}`)
	objects := []string{"get", "configmap/d-config", "service/d-master-2", "poddisruptionbudget/d-master", "poddisruptionbudget/d-worker",
		"statefulset/d-master", "statefulset/d-worker", "daemonset/d-fuse", "networkpolicy/d-goosefs", "-o", "jsonpath={.items[*].metadata.ownerReferences[0].name}"}
	awaitSaying(t, s, "d d d d d d d d", objects...)
	awaitSaying(t, s, "goosefs-system", "get", "networkpolicy", "d-goosefs", "-o",
		`go-template={{range (index (index .spec.ingress 0).from 1).namespaceSelector.matchLabels}}{{.}}{{end}}`)
	awaitSaying(t, s, "NotReady", "get", "goosefsruntime", "d", "-o", "jsonpath={.status.masterPhase}")

	// What a server knows is not left out.
	wait, condition := "10", ""
	switch version {
	case apiservertest.Oldest:
		wait = ""
	case apiservertest.Newest:
		condition = "has-claims"
	}
	awaitSaying(t, s, wait, "get", "statefulset", "d-master", "-o", "jsonpath={.spec.minReadySeconds}")
	awaitSaying(t, s, strings.TrimSpace("trusted trusted trusted "+condition), "get", "mutatingwebhookconfiguration", "goosefs-operator", "-o",
		"go-template={{range .webhooks}}{{if .clientConfig.caBundle}}trusted {{end}}{{end}}{{range .webhooks}}{{range .matchConditions}}{{.name}}{{end}}{{end}}")

	if version == apiservertest.Newest { // nobody would start the operator again if it gave up its lease
		s.Stall(t, 15*time.Second)
	}
	s.Must(t, "patch", "goosefsruntime", "d", "--type=merge", "-p", `{"spec": {"worker": {"nodeSelector": {"disk": "fast"}}}}`)
	awaitSaying(t, s, "fast", "get", "statefulset", "d-worker", "-o", "jsonpath={.spec.template.spec.nodeSelector.disk}")

	s.Must(t, "annotate", "goosefsruntime", "d", "goosefs.io/discard-pending=true")
	s.Must(t, "delete", "goosefsruntime/d", "dataset/d", "--wait=false")
	apiservertest.Await(t, "the runtime is gone", func() error {
		actAsControllers(t, s)
		if said, err := s.Kubectl("", "get", "goosefsruntimes,datasets,statefulsets", "-o", "name"); err != nil || said != "" {
			return fmt.Errorf("%v: %s", err, said)
		}
		return nil
	})
}

// The namespace has the level that the driver needs, whatever the default is. With the line that kustomization.yaml offers, the
// operator's pod meets the strictest one.
func podSecurity(t *testing.T, s *apiservertest.Server) {
	const label = "pod-security.kubernetes.io/enforce"
	level := s.Must(t, "get", "namespace", "goosefs-system", "-o", `go-template={{index .metadata.labels "`+label+`"}}`)
	for _, level := range []string{level, "restricted"} {
		s.Apply(t, fmt.Sprintf(`{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {%s: %[1]s}}}`, level, label))
	}
	admit := func(object plan.Object, name, level string) error {
		if err := s.Client.Get(t.Context(), client.ObjectKey{Namespace: "goosefs-system", Name: name}, object); err != nil {
			t.Fatal(err)
		}
		template := plan.TemplateOf(object)
		if d, ok := object.(*appsv1.Deployment); ok {
			template = &d.Spec.Template
		}
		return s.Client.Create(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: level, Name: name}, Spec: template.Spec}, client.DryRunAll)
	}
	if err := errors.Join(admit(&appsv1.DaemonSet{}, "goosefs-csi", level), admit(&appsv1.Deployment{}, "goosefs-operator", level)); err != nil {
		t.Error(err)
	}
	if err := admit(&appsv1.Deployment{}, "goosefs-operator", "restricted"); err == nil || !strings.Contains(err.Error(), "seccompProfile") {
		t.Errorf("without the profile: %v", err)
	}

	folder := t.TempDir()
	text, err := os.ReadFile("kustomization.yaml")
	err = errors.Join(err, os.WriteFile(filepath.Join(folder, "kustomization.yaml"), []byte(strings.Replace(string(text), "# patches:", "patches:", 1)), 0o644),
		exec.Command("cp", "-r", "chart", "namespace.yaml", "seccomp.yaml", folder).Run())
	if err != nil {
		t.Fatal(err)
	}
	s.Must(t, "apply", "-k", folder)
	if err := admit(&appsv1.Deployment{}, "goosefs-operator", "restricted"); err != nil {
		t.Error(err)
	}
}

// actAsControllers does what the controllers of a Kubernetes without nodes would: it ends deletions, and observes DaemonSets.
func actAsControllers(t *testing.T, s *apiservertest.Server) {
	var sets appsv1.StatefulSetList
	var daemons appsv1.DaemonSetList
	if err := errors.Join(s.Client.List(t.Context(), &sets), s.Client.List(t.Context(), &daemons)); err != nil {
		t.Fatal(err)
	}
	// A write that fails is repeated with the next call.
	release := func(o client.Object) {
		if o.GetDeletionTimestamp() != nil {
			s.Client.Patch(t.Context(), o, client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"finalizers": null}}`)))
		}
	}
	for _, set := range sets.Items {
		release(&set)
	}
	for _, set := range daemons.Items {
		set.Status.ObservedGeneration = set.Generation
		s.Client.Status().Update(t.Context(), &set)
		release(&set)
	}
}

// startOperator runs the operator until the test ends.
func startOperator(t *testing.T, s *apiservertest.Server) {
	config, err := clientcmd.LoadFromFile(s.Kubeconfig())
	if err != nil {
		t.Fatal(err)
	}
	config.AuthInfos["admin"].Impersonate = "system:serviceaccount:goosefs-system:goosefs-operator"
	kubeconfig := filepath.Join(filepath.Dir(s.Kubeconfig()), "operator")
	if err := clientcmd.WriteToFile(*config, kubeconfig); err != nil {
		t.Fatal(err)
	}
	host, ports := apiservertest.Addresses(t, 1)
	var log strings.Builder
	c := exec.Command(os.Args[0], "--kubeconfig="+kubeconfig, "--image=goosefs", "--probes=0", "--preferences="+host+":"+ports[0])
	c.Env, c.Stderr = append(os.Environ(), "GOOSEFS_TEST_OPERATOR=1", "POD_NAMESPACE=goosefs-system"), &log
	ended := apiservertest.Spawn(t, c)
	t.Cleanup(func() {
		select {
		case <-ended:
			t.Errorf("the operator has ended early: %s", c.ProcessState)
		default:
		}
		end := syscall.SIGKILL
		if t.Failed() {
			end = syscall.SIGQUIT // it logs its goroutines
		}
		c.Process.Signal(end)
		<-ended
		if t.Failed() || strings.Contains(log.String(), "is forbidden") {
			events, _ := s.Kubectl("", "get", "events")
			t.Errorf("the operator's log:\n%s\n%s", &log, events)
		}
	})
}

func chart(t *testing.T, s *apiservertest.Server, version string) {
	helm := filepath.Join(apiservertest.Install(t, apiservertest.Newest), "helm")
	if _, err := exec.LookPath(helm); err != nil {
		t.Skip("helm comes from conda-forge: install micromamba")
	}
	s.Must(t, "delete", "clusterrole/goosefs-operator", "clusterrolebinding/goosefs-operator", "mutatingwebhookconfiguration/goosefs-operator", "csidriver/csi.goosefs.io",
		"storageclass/goosefs-journal", "priorityclass/goosefs")
	home := t.TempDir()
	for _, tag := range []string{"1", "2"} {
		c := exec.Command(helm, "upgrade", "--install", "goosefs", "chart", "--kubeconfig", s.Kubeconfig(), "--namespace", "elsewhere", "--create-namespace",
			"--skip-crds", "--set", "image=localhost/goosefs:"+tag,
			"--set", "imagePullSecrets[0].name=one,imagePullSecrets[1]=two,nodeSelector.system=true,tolerations[0].key=example.org/system,tolerations[0].operator=Exists")
		c.Env = []string{"HOME=" + home}
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("helm: %v\n%s", err, out)
		}
	}
	want := "localhost/goosefs:2 RuntimeDefault"
	if version == apiservertest.Oldest {
		want = "localhost/goosefs:2"
	}
	awaitSaying(t, s, want, "get", "deployment", "goosefs-operator", "-n", "elsewhere", "-o",
		"jsonpath={.spec.template.spec.containers[0].image} {.spec.template.spec.securityContext.seccompProfile.type}")
	awaitSaying(t, s, "one two one two/true/example.org/system", "get", "deployment/goosefs-operator", "daemonset/goosefs-csi", "-n", "elsewhere", "-o",
		"jsonpath={.items[*].spec.template.spec.imagePullSecrets[*].name}/{.items[*].spec.template.spec.nodeSelector.system}/{.items[0].spec.template.spec.tolerations[0].key}")
}
