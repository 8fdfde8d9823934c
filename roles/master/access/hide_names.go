package access

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"

	"google.golang.org/protobuf/proto"
)

// hiddenReason takes the place of the text of a failure.
const hiddenReason = "the reason may name files of other users, so only superusers see it"

// OmittedXattr is the extended attribute in which a directory names entries of the under file system that it cannot show.
const OmittedXattr = "goosefs.omitted"

// shows reports whether the caller may know the names of a path below the directory known, which it has named itself: it may list each
// directory on the way, or reaches and owns the entry.
func (k *Checker) shows(c caller, known, p string) bool {
	if k.exempt(c) {
		return true
	}
	chain, p, _, err := k.Namespace.Chain(p)
	if err != nil {
		return false
	}
	parts := names(p)
	for i := len(names(known)); i < min(len(parts), len(chain)); i++ {
		dir := requirement{path: "/" + strings.Join(parts[:i], "/"), action: toRead}
		if i+1 < len(chain) && c.owns(&chain[i+1]) {
			dir.action, dir.rights = toAccess, search
		}
		if k.checkChain(c, dir, chain[:i+1], true) != nil {
			return false
		}
	}
	return true
}

// withoutHiddenPath replaces an error about a path that the caller has not named and may not list. The errno stays.
func (k *Checker) withoutHiddenPath(c caller, p string, err error) error {
	errno, has := errors.AsType[syscall.Errno](err)
	if !has || k.shows(c, "/", p) {
		return err
	}
	return permissionError(requirement{op: "access", path: "a file"}, errno, "user=%s, a file in a directory that the user may not list", c.user)
}

// Conceal removes the text from an error that tells of another path, if the user of ctx may not list that.
func (k *Checker) Conceal(ctx context.Context, err error) error {
	e, worded := errors.AsType[*metastore.Error](err)
	if !worded || e.Other == "" || k.shows(k.callerOf(ctx), "/", e.Other) {
		return err
	}
	return &metastore.Error{Text: e.Err.Path + " waits for an earlier change, which the under file system has not followed; " + hiddenReason, Err: e.Err}
}

// reaches reports whether the caller may search all directories above a mount point. Clients need the mounts that they can use.
func (k *Checker) reaches(c caller, mount string) bool {
	return k.Off() || k.checkPath(c, requirement{path: mount, action: toStat}) == nil
}

// Public reports whether the list of sources shows a mount point to every user.
func (k *Checker) Public(mount string) bool {
	return k.reaches(k.callerWith(auth.Identity{User: auth.Nobody, Limited: true}), mount)
}

// hideOmitted removes [OmittedXattr] from the directories that the caller may not list.
func (k *Checker) hideOmitted(c caller, infos ...*pb.FileInfo) {
	for _, info := range infos {
		if info.GetXattr()[OmittedXattr] != nil && k.checkPath(c, requirement{path: info.GetPath(), action: toRead}) != nil {
			info.Xattr = maps.Clone(info.Xattr) // the store's
			delete(info.Xattr, OmittedXattr)
		}
	}
}

// hideFailures removes the files from the report of a job that the caller may not list by now.
func (k *Checker) hideFailures(c caller, job *clusterpb.Job) {
	for _, f := range job.GetFailures() {
		if k.shows(c, job.GetPath(), f.GetPath()) {
			continue
		}
		if f.Path, f.Reason = job.GetPath(), hiddenReason; job.GetReason() != "" {
			job.Reason = hiddenReason
		}
	}
}

// hideShares removes the shares of the cache whose paths the caller may not list.
func (k *Checker) hideShares(c caller, counters *clusterpb.Counters) {
	if counters != nil {
		counters.Shares = slices.DeleteFunc(counters.Shares, func(u *clusterpb.ShareUsage) bool { return !k.shows(c, "/", u.GetShare().GetPath()) })
	}
}

// hideDirectories removes the names of busy directories. They are of the sources, and the namespace may not have them or their rights.
func hideDirectories(mounts []*clusterpb.SourceRequests) {
	for _, m := range mounts {
		m.Directories = nil
	}
}

// hideNames removes from an answer what may name files that the caller may not list. A failure of one change can be that of any
// other in its mount, so its text is for those who may ask for the names of all pending changes.
func (k *Checker) hideNames(c caller, req, reply any) {
	if k.exempt(c) {
		return
	}
	hidden := func(path string) bool {
		return k.concerns(requirement{path: path, recursive: true}) && k.checkRole(c, clusterpb.Writeback_Backlog_FullMethodName) != nil
	}
	switch r := reply.(type) {
	case *pb.GetStatusPResponse:
		k.hideOmitted(c, r.GetFileInfo())
	case *pb.ListStatusPResponse:
		k.hideOmitted(c, r.GetFileInfos()...)
	case *clusterpb.FoundFile:
		k.hideOmitted(c, r.GetInfo())
	case *clusterpb.ListedPage:
		k.hideOmitted(c, r.GetInfo())
		for _, e := range r.GetEntries() {
			k.hideOmitted(c, e.GetInfo())
		}
	case *pb.GetMountTablePResponse:
		maps.DeleteFunc(r.GetMountPoints(), func(at string, _ *pb.MountPointInfo) bool { return !k.reaches(c, at) })
	case *clusterpb.PathSettingsList:
		if r != nil {
			r.Settings = slices.DeleteFunc(r.Settings, func(s *clusterpb.PathSettings) bool { return !k.shows(c, "/", s.GetPath()) })
		}
	case *clusterpb.Job:
		k.hideFailures(c, r)
	case *clusterpb.JobList:
		if r != nil {
			r.Jobs = slices.DeleteFunc(r.Jobs, func(j *clusterpb.Job) bool { return j.GetUser() != c.user && !k.shows(c, "/", j.GetPath()) })
		}
		for _, j := range r.GetJobs() {
			k.hideFailures(c, j)
		}
	case *clusterpb.BacklogReport:
		for _, m := range r.GetMounts() {
			if m.GetReason() != "" && !m.GetStopped() && hidden(m.GetPath()) { // why a mount is stopped names only the mount
				m.Reason = hiddenReason
			}
			if !k.reaches(c, m.GetPath()) { // its changes still count for a flush
				m.Path, m.Reason = clean(req.(*clusterpb.BacklogRequest).GetPath()), ""
			}
		}
	case *clusterpb.PersistenceTries:
		if r.GetReason() != "" && hidden(req.(*clusterpb.PersistenceRequest).GetPath()) {
			if r.Reason = hiddenReason; r.GetErrno() != 0 {
				r.Reason = syscall.Errno(r.GetErrno()).Error() + "; " + hiddenReason
			}
		}
	case *clusterpb.SourcesReport:
		hideDirectories(r.GetRequests())
		if len(r.GetChanges()) > 0 {
			r.Changes = slices.DeleteFunc(r.Changes, func(change *clusterpb.PendingChange) bool { return hidden(change.GetFrom()) })
		}
	case *clusterpb.WorkerList:
		for i, w := range r.GetWorkers() {
			w = proto.CloneOf(w) // it shares parts with the worker's last report
			r.Workers[i] = w
			k.hideShares(c, w.GetCounters())
			hideDirectories(w.GetCounters().GetRequests())
			if w.GetDeparture().GetProblem() != "" && hidden("/") {
				w.Departure.Problem = hiddenReason
			}
		}
	}
}
