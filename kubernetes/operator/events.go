package operator

import (
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// events tells people about their objects, and remembers what it has told.
type events struct {
	*api
	recorder record.EventRecorder
	said     sync.Map // when each was last made
}

// sayAgain is when an event is repeated if its cause lasts. Kubernetes keeps events for an hour.
const sayAgain = 30 * time.Minute

// note tells people something about an object, once: each round finds the same again.
func (e *events) note(about client.Object, reason, format string, args ...any) {
	e.event(about, corev1.EventTypeNormal, reason, fmt.Sprintf(format, args...))
}

// warn does the same with what people have to do something about.
func (e *events) warn(about client.Object, reason, format string, args ...any) {
	e.event(about, corev1.EventTypeWarning, reason, fmt.Sprintf(format, args...))
}

func (e *events) event(about client.Object, kind, reason, text string) {
	if e.hasSaid(about, reason, text) {
		return
	}
	e.said.Range(func(key, at any) bool {
		if time.Since(at.(time.Time)) >= sayAgain {
			e.said.Delete(key)
		}
		return true
	})
	e.said.Store([3]string{string(about.GetUID()), reason, text}, time.Now())
	e.recorder.Event(about, kind, reason, text)
}

func (e *events) hasSaid(about client.Object, reason, text string) bool {
	at, said := e.said.Load([3]string{string(about.GetUID()), reason, text})
	return said && time.Since(at.(time.Time)) < sayAgain
}

// forget is for objects that are gone, and for those whose trouble is over: their events can be made again, so that the last one holds.
func (e *events) forget(about client.Object) {
	e.said.Range(func(key, _ any) bool {
		if key.([3]string)[0] == string(about.GetUID()) {
			e.said.Delete(key)
		}
		return true
	})
}

// noteTrouble remembers that an object has been warned.
func (e *events) noteTrouble(about client.Object) {
	e.said.Store([3]string{string(about.GetUID())}, time.Now())
}

func (e *events) hasTrouble(about client.Object) bool { return e.hasSaid(about, "", "") }
