package access

import (
	"slices"
	"syscall"

	"goosefs/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

// hiddenReason takes the place of the text of a failure.
const hiddenReason = "the reason may name files of other users, so only superusers see it"

// hideNames removes from an answer what may name files that the caller may not list. A failure of one change can be that of any
// other in its mount, so its text is for those who may ask for the names of all pending changes.
func (k *Checker) hideNames(c caller, req, reply any) {
	hidden := func(path string) bool {
		return !k.exempt(c) && k.concerns(requirement{path: path, recursive: true}) && k.checkRole(c, clusterpb.Writeback_Backlog_FullMethodName) != nil
	}
	switch r := reply.(type) {
	case *clusterpb.BacklogReport:
		for _, m := range r.GetMounts() {
			if m.GetReason() != "" && !m.GetStopped() && hidden(m.GetPath()) { // why a mount is stopped names only the mount
				m.Reason = hiddenReason
			}
		}
	case *clusterpb.PersistenceTries:
		if r.GetReason() != "" && hidden(req.(*clusterpb.PersistenceRequest).GetPath()) {
			if r.Reason = hiddenReason; r.GetErrno() != 0 {
				r.Reason = syscall.Errno(r.GetErrno()).Error() + "; " + hiddenReason
			}
		}
	case *clusterpb.SourcesReport:
		if len(r.GetChanges()) > 0 {
			r.Changes = slices.DeleteFunc(r.Changes, func(change *clusterpb.PendingChange) bool { return hidden(change.GetFrom()) })
		}
	case *clusterpb.WorkerList:
		for i, w := range r.GetWorkers() {
			if w.GetDeparture().GetProblem() != "" && hidden("/") {
				r.Workers[i] = proto.CloneOf(w) // it shares parts with the worker's last report
				r.Workers[i].Departure.Problem = hiddenReason
			}
		}
	}
}
