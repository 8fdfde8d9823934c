package operator

import (
	"crypto/sha256"
	"encoding/json"
	"sync"
	"time"

	"goosefs/kubernetes/plan"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// writeAgain is when all objects are applied although nothing has changed: the API server may have been upgraded.
const writeAgain = 10 * time.Minute

// written remembers what applying an object has led to. Most rounds want nothing new, and an apply and its dry run cost the API server
// far more than a read.
type written struct {
	mu    sync.Mutex
	sums  map[[sha256.Size]byte]bool
	since time.Time
}

// note is told the object that the API server has made of the wanted one.
func (w *written) note(there client.Object, wanted plan.Object) {
	if sum, ok := sumOf(there, wanted); ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.fresh()[sum] = true
	}
}

// has says whether an object is still what applying the wanted one has led to.
func (w *written) has(there client.Object, wanted plan.Object) bool {
	if there == nil {
		return false
	}
	sum, ok := sumOf(there, wanted)
	w.mu.Lock()
	defer w.mu.Unlock()
	return ok && w.fresh()[sum]
}

func (w *written) fresh() map[[sha256.Size]byte]bool {
	if time.Since(w.since) > writeAgain {
		w.sums, w.since = map[[sha256.Size]byte]bool{}, time.Now()
	}
	return w.sums
}

// sumOf leaves out what changes with the status, and the kind, which a client does not always keep.
func sumOf(there client.Object, wanted plan.Object) (sum [sha256.Size]byte, ok bool) {
	there = there.DeepCopyObject().(client.Object)
	there.SetResourceVersion("")
	there.SetManagedFields(nil)
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(there)
	if err != nil {
		return sum, false
	}
	for _, name := range []string{"status", "kind", "apiVersion"} {
		delete(fields, name)
	}
	text, err := json.Marshal([]any{fields, wanted})
	return sha256.Sum256(text), err == nil
}
