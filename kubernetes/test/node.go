// Package test runs the operator on a real Kubernetes: make test STEPS=test-kubernetes.
package test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// node is a Kubernetes of the nodes n1 and n2, with its data in a folder.
type node struct {
	t      *testing.T
	folder string
	// namespace is where kubectl works unless its arguments name another; empty: default.
	namespace string
}

// start starts a Kubernetes. end ends it, and so does the death of the test's process.
func start() (folder string, end func() error, err error) {
	parent, err := os.MkdirTemp("", "goosefs-kube-") // short, for the paths of sockets
	if err != nil {
		return "", nil, err
	}
	folder = filepath.Join(parent, "k")
	var said strings.Builder
	down := exec.Command("sh", "-c", `cat; node/down "$0/k" && rmdir "$0"`, parent)
	down.Stderr, down.SysProcAttr = &said, &syscall.SysProcAttr{Setpgid: true}
	input, err := down.StdinPipe()
	if err == nil {
		err = down.Start()
	}
	if err != nil {
		return "", nil, err
	}
	end = func() error {
		input.Close()
		if err := down.Wait(); err != nil {
			return fmt.Errorf("end the nodes: %w: %s", err, &said)
		}
		return nil
	}
	if out, err := exec.Command("node/up", folder).CombinedOutput(); err != nil {
		return "", nil, errors.Join(fmt.Errorf("start the nodes: %w\n%s", err, out), end())
	}
	return folder, end, nil
}

// of is the same node for a part of the test.
func (n node) of(t *testing.T) node { return node{t, n.folder, n.namespace} }

// in is the same node with a new namespace.
func (n node) in(namespace string) node {
	n.t.Helper()
	n.kubectl("create", "namespace", namespace)
	n.namespace = namespace
	n.await(time.Minute, "the service account", func() (string, bool) {
		said := n.says("get", "serviceaccount", "default", "-o", "name")
		return said, said == "serviceaccount/default\n"
	})
	return n
}

// onEach runs a shell script on both nodes, and returns what they print.
func (n node) onEach(script string) string {
	n.t.Helper()
	return n.run("node/on", n.folder, "n1", "sh", "-c", script) + n.run("node/on", n.folder, "n2", "sh", "-c", script)
}

// run runs a program that has to succeed, and returns what it prints.
func (n node) run(name string, args ...string) string {
	n.t.Helper()
	out, err := n.command(name, args...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (n node) command(name string, args ...string) *exec.Cmd {
	if name == "kubectl" {
		args = append([]string{"--cache-dir=" + n.folder + "/cache", "--namespace=" + n.namespace}, args...)
	}
	if installed, err := exec.LookPath(filepath.Join(n.folder, "programs", name)); err == nil {
		name = installed
	}
	c := exec.Command(name, args...)
	c.Env = append(os.Environ(), "KUBECONFIG="+n.folder+"/kubeconfig", "CGO_ENABLED=0", "GOGC=400") // kubectl ends before it needs a collection
	return c
}

// kubectl has to succeed. On a busy machine a goosefs command in a pod may give up before a master answers; that one is run again.
func (n node) kubectl(args ...string) string {
	n.t.Helper()
	var out []byte
	var err error
	what := "kubectl " + strings.Join(args, " ")
	n.await(time.Minute, what, func() (string, bool) {
		out, err = n.command("kubectl", args...).CombinedOutput()
		said := string(out)
		gaveUp := err != nil && strings.Contains(said, "cannot reach a leading master") && strings.Contains(said, "deadline exceeded")
		return said, !gaveUp
	})
	if err != nil {
		n.t.Fatalf("%s: %v\n%s", what, err, out)
	}
	return string(out)
}

// deletePods deletes pods whose successors get their names, and waits until they are gone. kubectl itself may wait for such a successor.
func (n node) deletePods(names ...string) {
	n.t.Helper()
	uids := func() string {
		return n.kubectl("get", "pods", "-o", `jsonpath={range .items[*]}{.metadata.name}/{.metadata.uid} {end}`)
	}
	old := slices.DeleteFunc(strings.Fields(uids()), func(pod string) bool { return !slices.Contains(names, path.Dir(pod)) })
	n.kubectl(append([]string{"delete", "pod", "--wait=false"}, names...)...)
	n.await(5*time.Minute, "the deleted pods are gone", func() (string, bool) {
		said := uids()
		return said, !slices.ContainsFunc(old, func(pod string) bool { return strings.Contains(said, pod) })
	})
}

// says is what kubectl prints, whether it succeeds or not.
func (n node) says(args ...string) string {
	out, _ := n.command("kubectl", args...).CombinedOutput()
	return string(out)
}

// apply makes objects.
func (n node) apply(text string) {
	n.t.Helper()
	c := n.command("kubectl", "apply", "-f", "-")
	c.Stdin = strings.NewReader("---\n" + text)
	if out, err := c.CombinedOutput(); err != nil {
		n.t.Fatalf("kubectl apply: %v\n%s", err, out)
	}
}

// await waits until done, and fails with what it last said. Tests run side by side, so it waits for ten minutes at least.
func (n node) await(within time.Duration, what string, done func() (string, bool)) time.Duration {
	n.t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), max(within, 10*time.Minute))
	defer cancel()
	for {
		asked := time.Now()
		said, ok := done()
		if ok {
			return time.Since(began)
		}
		select {
		case <-ctx.Done():
			n.t.Fatalf("not within %s: %s; there is:\n%s", time.Since(began).Round(time.Second), what, said)
		case <-time.After(min(time.Second+2*time.Since(asked), 4*time.Second)): // a busy machine is asked less
		}
	}
}

// explain logs what a failure may come from.
func (n node) explain() {
	for _, args := range [][]string{
		{"get", "pods", "-n", "goosefs-system", "-o", "jsonpath={..lastState}"},
		{"logs", "-n", "goosefs-system", "deployment/goosefs-operator", "--previous", "--tail=10"},
		{"get", "pods,statefulsets,daemonsets,pv,pvc,goosefsruntimes,datasets", "-A", "-o", "wide"},
		{"get", "events", "-A", "--sort-by=.lastTimestamp"},
		{"logs", "-n", "goosefs-system", "deployment/goosefs-operator", "--tail=40"},
		{"logs", "-l", "app=goosefs", "--prefix", "--tail=15", "--max-log-requests=20"},
	} {
		n.t.Logf("kubectl %s\n%s", strings.Join(args, " "), n.says(args...))
	}
}
