package operator

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/internal/wire"
	"goosefs/kubernetes/plan"
	"goosefs/roles/apply"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// storer is what tells whether the sources of a cluster take its writes.
type storer interface {
	CheckWrites(ctx context.Context, path string) (refusal string, err error)
	Backlog(ctx context.Context, path string, most int) (goosefs.Backlog, error)
	RetryRefused(ctx context.Context, path string) (count int64, err error)
	Dropped(ctx context.Context, q wire.DroppedQuery) (wire.DroppedFiles, error)
}

// retries decides when the changes that a source has refused are tried again: with other keys, and after a refusal of writes has ended. The masters
// retry only files by themselves, once a minute.
type retries struct {
	keys    [sha256.Size]byte // see [session.told]
	refused bool
	due     bool

	takenWhileParked time.Time // when the source last took a write although changes are parked
}

// askAgain is how often a source that takes writes is tested while changes are parked. Each test begins an upload, and such keys may not end it.
const askAgain = time.Minute

// failingFor is how old a change is before its failures are reported.
const failingFor = 15 * time.Second

// checkStored has the masters prove that the sources take writes, and retry what these have refused. It says why writes do not arrive. That is
// empty if they do, or if the masters do not tell.
func checkStored(ctx context.Context, masters storer, r *retries, keys [sha256.Size]byte) (why string) {
	backlog, err := masters.Backlog(ctx, "/", 0)
	left, refusal := backlog.Total(), ""
	if keys != r.keys || left.Parked == 0 || time.Since(r.takenWhileParked) > askAgain {
		var unanswered error
		if refusal, unanswered = masters.CheckWrites(ctx, "/"); unanswered == nil {
			r.due = r.due || keys != r.keys || r.refused && refusal == ""
			r.keys, r.refused, r.takenWhileParked = keys, refusal != "", time.Time{}
		}
		if unanswered == nil && refusal == "" && left.Parked > 0 {
			r.takenWhileParked = time.Now()
		}
	}
	if r.due && left.Parked > 0 {
		_, err = masters.RetryRefused(ctx, "/")
	}
	r.due = r.due && err != nil
	switch stuck := left.Parked > 0 || left.Stopped || left.Reason != "" && left.Oldest > failingFor; {
	case stuck && refusal != "":
		return "written files have not reached the source, which refuses writes: " + refusal
	case stuck:
		return "written files have not reached the source: " + stuckBy(&left)
	case refusal != "":
		return "the source refuses writes, so they fail: " + refusal
	}
	if files, _ := masters.Dropped(ctx, wire.DroppedQuery{Path: "/"}); len(files) > 0 {
		return fmt.Sprintf("%s, such as %s. Write them again, or accept the loss by goosefs fs resolve --keep store in a master's pod", files.Problem(), files[0])
	}
	return ""
}

// renewKeys passes corrected keys on to a cluster with pending changes that follows its Dataset no more, because it is being deleted or an
// edit is refused. It mounts and unmounts nothing.
func (o *Operator) renewKeys(ctx context.Context, runtime, dataset *unstructured.Unstructured) (notStored string) {
	if holds, _ := holdsOf(runtime); !holds.Pending {
		return ""
	}
	c, err := o.read(ctx, runtime, dataset)
	if err != nil {
		return "" // whoever makes the objects says what is wrong
	}
	known, _ := o.sessionOf(c) // which remembers what the masters were told
	pods, _ := o.podsOf(ctx, runtime)
	s, _ := o.sessionAt(runtime, pods["master"]) // a refused edit may name other ports or masters
	if known == nil || s == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	if err := o.updateMounts(ctx, s.fs, &known.told, c, runtime); err != nil {
		o.warn(runtime, "KeysKept", "the masters keep their earlier keys: %v", err)
	}
	return checkStored(ctx, s.fs, &known.retries, known.told)
}

// updateMounts gives those mounts their settings that have the source which the Dataset names.
func (o *Operator) updateMounts(ctx context.Context, masters apply.Cluster, told *[sha256.Size]byte, c plan.Cluster, runtime *unstructured.Unstructured) error {
	table, err := o.mountTable(ctx, masters, runtime)
	if err != nil {
		return err
	}
	mounts := slices.DeleteFunc(slices.Clone(c.Dataset.Mounts), func(m manifest.Mount) bool {
		return len(m.Secrets)+len(m.Options) == 0 || !slices.ContainsFunc(table.Mounts, func(have goosefs.MountPoint) bool {
			return have.Path == m.AlluxioPath() && apply.SourceChange(have, m, table.Records) == ""
		})
	})
	if sumOfMounts(mounts) == *told {
		return nil
	}
	if err := apply.Perform(ctx, masters, apply.Decide(table.Mounts, mounts, nil), func(string, ...any) {}); err != nil {
		return err
	}
	*told = sumOfMounts(mounts)
	return nil
}
