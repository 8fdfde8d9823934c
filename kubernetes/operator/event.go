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
	key := [3]string{string(about.GetUID()), reason, text}
	if at, said := o.said.Load(key); said && time.Since(at.(time.Time)) < sayAgain {
		return
	}
	o.said.Range(func(key, at any) bool {
		if time.Since(at.(time.Time)) >= sayAgain {
			o.said.Delete(key)
		}
		return true
	})
	o.said.Store(key, time.Now())
	o.Events.Event(about, kind, reason, text)
}

// forget is for objects that are gone.
func (o *Operator) forget(about client.Object) {
	o.said.Range(func(key, _ any) bool {
		if key.([3]string)[0] == string(about.GetUID()) {
			o.said.Delete(key)
		}
		return true
	})
}
