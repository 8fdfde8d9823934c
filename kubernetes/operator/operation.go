package operator

import (
	"cmp"
	"context"
	"time"

	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// operations keeps the schedule and the status of DataLoads and DataBackups.
type operations struct {
	*api
	events *events
}

// An operation is a DataLoad or a DataBackup. Both have Fluid's status: Pending, Executing, and then Complete or Failed.

// isDue reports whether an operation has something to do now. Otherwise it returns the result of the round. wrong is the error of its spec.
func (o *operations) isDue(ctx context.Context, operation *unstructured.Unstructured, when plan.When, wrong error) (due bool, result ctrl.Result, err error) {
	ended := phaseOf(operation) == "Complete" || phaseOf(operation) == "Failed"
	if wrong != nil && (!ended || when.Policy == "Cron") {
		if phaseOf(operation) == "Failed" && conditionOf(operation)["message"] == wrong.Error() {
			return false, result, nil
		}
		return false, result, o.endRun(ctx, operation, "Failed", wrong.Error())
	}
	wait, over, err := o.untilRun(ctx, operation, when, ended)
	return wait <= 0 && !over && err == nil, ctrl.Result{RequeueAfter: wait}, err
}

// beginRun starts a run, unless one is under way. The jobs of an earlier run are forgotten.
func (o *operations) beginRun(ctx context.Context, operation *unstructured.Unstructured) error {
	if phaseOf(operation) == "Executing" {
		return nil
	}
	status := map[string]any{"phase": "Executing", "infos": nil, "conditions": nil, "lastScheduleTime": time.Now().UTC().Format(time.RFC3339)}
	if err := o.writeStatus(ctx, operation, status); err != nil {
		return err
	}
	return o.Fresh.Get(ctx, client.ObjectKeyFromObject(operation), operation)
}

// postpone says what an operation waits for. A run that has begun keeps its jobs.
func (o *operations) postpone(ctx context.Context, operation *unstructured.Unstructured, why string) error {
	o.events.note(operation, "Waiting", "%s", why)
	status := map[string]any{"conditions": runConditions(operation, "Complete", "False", "Waiting", why)}
	if phaseOf(operation) != "Executing" {
		status["phase"] = "Pending"
	}
	return o.writeStatus(ctx, operation, status)
}

// conditionOf is the one condition of an operation, or nil.
func conditionOf(operation *unstructured.Unstructured) map[string]any {
	conditions, _, _ := unstructured.NestedSlice(operation.Object, "status", "conditions")
	if len(conditions) == 0 {
		return nil
	}
	condition, _ := conditions[0].(map[string]any)
	return condition
}

// runConditions are the conditions of an operation that has this one. It keeps its time while its type and status stay.
func runConditions(operation *unstructured.Unstructured, kind, status, reason, message string) []any {
	var since any = time.Now().UTC().Format(time.RFC3339)
	if old := conditionOf(operation); old["type"] == kind && old["status"] == status {
		since = old["lastTransitionTime"]
	}
	return []any{map[string]any{"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": since}}
}

func phaseOf(u *unstructured.Unstructured) string {
	phase, _, _ := unstructured.NestedString(u.Object, "status", "phase")
	return phase
}

// untilRun says how long it is until an operation has something to do, or that all is done.
func (o *operations) untilRun(ctx context.Context, operation *unstructured.Unstructured, when plan.When, ended bool) (until time.Duration, over bool, err error) {
	switch {
	case when.Policy == "Cron" && (ended || phaseOf(operation) == ""):
		until = when.Next(timeIn(operation, "lastScheduleTime"), time.Now())
		return until, false, nil
	case ended && when.TTL != nil:
		if until = time.Until(timeIn(operation, "endTime").Add(time.Duration(*when.TTL) * time.Second)); until > 0 {
			return until, false, nil
		}
		return 0, true, o.deleteExactly(ctx, operation)
	case ended:
		return 0, true, nil
	case when.After != nil && phaseOf(operation) != "Executing":
		other := object(when.After.Kind)
		at := client.ObjectKey{Namespace: cmp.Or(when.After.Namespace, operation.GetNamespace()), Name: when.After.Name}
		if err := o.Get(ctx, at, other); client.IgnoreNotFound(err) != nil {
			return 0, false, err
		}
		if phaseOf(other) != "Complete" {
			return 2 * soon, false, o.postpone(ctx, operation, "waits until "+when.After.Kind+" "+at.Name+" is complete")
		}
	}
	return 0, false, nil
}

// timeIn is a time in the status, or else when the object was made.
func timeIn(operation *unstructured.Unstructured, field string) time.Time {
	text, _, _ := unstructured.NestedString(operation.Object, "status", field)
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at
	}
	return operation.GetCreationTimestamp().Time
}

func (o *operations) endRun(ctx context.Context, operation *unstructured.Unstructured, phase, message string) error {
	event := corev1.EventTypeNormal
	if phase == "Failed" {
		event = corev1.EventTypeWarning
	}
	o.events.event(operation, event, phase, message)
	now := time.Now()
	status := map[string]any{
		"phase": phase, "duration": now.Sub(timeIn(operation, "lastScheduleTime")).Round(time.Second).String(), "endTime": now.UTC().Format(time.RFC3339),
		"conditions": runConditions(operation, phase, "True", phase, message),
	}
	if phase == "Complete" {
		status["lastSuccessfulTime"] = status["endTime"]
	}
	return o.writeStatus(ctx, operation, status)
}
