package apiservertest

import (
	"bufio"
	"io"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

func TestOperatorHasOnlyItsRights(t *testing.T) {
	s := Start(t, Newest)
	s.Apply(t, `{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {}}`)
	c, err := client.New(s.AsOperator(t), client.Options{})
	check(t, err)
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "new"}}
	if err := c.Create(t.Context(), namespace); !apierrors.IsForbidden(err) {
		t.Errorf("the operator creates a namespace: %v", err)
	}
	check(t, s.Client.Create(t.Context(), namespace))
}

// cat returns a program, and a function that checks that it still answers.
func cat(t *testing.T) (*exec.Cmd, func()) {
	c := exec.Command("cat")
	in, err := c.StdinPipe()
	check(t, err)
	out, err := c.StdoutPipe()
	check(t, err)
	return c, func() {
		t.Helper()
		for range 100 { // threads end a moment after their goroutines
			_, err := io.WriteString(in, "\n")
			if err == nil {
				_, err = bufio.NewReader(out).ReadByte()
			}
			if err != nil {
				t.Fatalf("the program has ended: %v", err)
			}
		}
	}
}

func TestSpawnedProgramOutlivesItsCaller(t *testing.T) {
	for range 2 { // one may get the main thread, which never ends
		c, answers := cat(t)
		var caller sync.WaitGroup
		caller.Go(func() {
			runtime.LockOSThread() // the thread ends with this goroutine
			Spawn(t, c)
		})
		caller.Wait()
		answers()
	}
}

func TestSpawnedProgramsEndAlone(t *testing.T) {
	c, answers := cat(t)
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, c.Start())
	defer c.Wait()
	defer c.Process.Kill()
	t.Run("Others", func(t *testing.T) {
		for range 64 { // enough to take all idle threads
			other, _ := cat(t)
			Spawn(t, other)
		}
	})
	answers()
}
