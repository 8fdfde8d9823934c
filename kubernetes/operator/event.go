package operator

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// sayAgain is when an event is repeated if its cause lasts. Kubernetes keeps events for an hour.
const sayAgain = 30 * time.Minute

// note tells people something about an object, once: each round finds the same again.
func (o *Operator) note(about client.Object, reason, format string, args ...any) {
	o.event(about, corev1.EventTypeNormal, reason, fmt.Sprintf(format, args...))
}

// warn does the same with what people have to do something about.
func (o *Operator) warn(about client.Object, reason, format string, args ...any) {
	o.event(about, corev1.EventTypeWarning, reason, fmt.Sprintf(format, args...))
}

func (o *Operator) event(about client.Object, kind, reason, text string) {
	if o.hasSaid(about, reason, text) {
		return
	}
	o.said.Range(func(key, at any) bool {
		if time.Since(at.(time.Time)) >= sayAgain {
			o.said.Delete(key)
		}
		return true
	})
	o.said.Store([3]string{string(about.GetUID()), reason, text}, time.Now())
	o.Events.Event(about, kind, reason, text)
}

func (o *Operator) hasSaid(about client.Object, reason, text string) bool {
	at, said := o.said.Load([3]string{string(about.GetUID()), reason, text})
	return said && time.Since(at.(time.Time)) < sayAgain
}

// forget is for objects that are gone, and for those whose trouble is over: their events can be made again, so that the last one holds.
func (o *Operator) forget(about client.Object) {
	o.said.Range(func(key, _ any) bool {
		if key.([3]string)[0] == string(about.GetUID()) {
			o.said.Delete(key)
		}
		return true
	})
}

// noteTrouble remembers that an object has been warned.
func (o *Operator) noteTrouble(about client.Object) {
	o.said.Store([3]string{string(about.GetUID())}, time.Now())
}

func (o *Operator) hasTrouble(about client.Object) bool { return o.hasSaid(about, "", "") }
