package apiservertest

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Kubeconfig is the file for an administrator's programs.
func (s *Server) Kubeconfig() string { return filepath.Join(s.folder, "kubeconfig") }

// Kubectl runs the kubectl of the server's version with this standard input, and returns all that it prints.
func (s *Server) Kubectl(input string, args ...string) (string, error) {
	program := filepath.Join(s.Programs, "kubectl")
	if _, err := exec.LookPath(program); err != nil {
		program = "kubectl" // the build from source has none
	}
	// Its own limit for the schema is 32 s, which a new server on a busy machine exceeds.
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, program, append([]string{"--kubeconfig=" + s.Kubeconfig(), "--request-timeout=3m"}, args...)...)
	c.Env = append(c.Environ(), "HOME="+s.folder) // for its cache
	c.Stdin = strings.NewReader(input)
	out, err := c.CombinedOutput()
	return string(out), err
}

// Must runs a kubectl that has to succeed.
func (s *Server) Must(t testing.TB, args ...string) string {
	t.Helper()
	out, err := s.Kubectl("", args...)
	if err != nil {
		t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// Apply applies YAML documents, as kubectl apply does.
func (s *Server) Apply(t testing.TB, documents ...string) {
	t.Helper()
	if out, err := s.Kubectl("---\n"+strings.Join(documents, "\n---\n"), "apply", "-f", "-"); err != nil {
		t.Fatalf("kubectl apply: %v\n%s", err, out)
	}
}

// AwaitCRDs waits until the project's kinds are served.
func (s *Server) AwaitCRDs(t testing.TB) {
	t.Helper()
	for _, kind := range []string{"DatasetList", "GooseFSRuntimeList", "DataLoadList", "DataBackupList"} {
		list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "data.fluid.io/v1alpha1", "kind": kind}}
		Await(t, kind+" is served", func() error { return s.Client.List(t.Context(), list) })
	}
}

// AsOperator installs the operator's rights, and returns a configuration that has no others.
func (s *Server) AsOperator(t testing.TB) *rest.Config {
	t.Helper()
	s.Must(t, "apply", "-f", filepath.Join(s.Module, "namespace.yaml"), "-f", filepath.Join(s.Module, "chart/operator/rights.yaml"))
	config := rest.CopyConfig(s.Config)
	config.Impersonate.UserName = "system:serviceaccount:goosefs-system:goosefs-operator"
	c, err := client.New(config, client.Options{})
	check(t, err)
	list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "data.fluid.io/v1alpha1", "kind": "DatasetList"}}
	Await(t, "the rights hold", func() error { return c.List(t.Context(), list) })
	return config
}
