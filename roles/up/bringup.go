package up

import (
	"context"
	"fmt"
	"strings"
	"time"

	"goosefs/roles/apply"
)

// progressEvery is the time between two lines about long work.
const progressEvery = 10 * time.Second

// bringUp starts the pods, mounts the dataset, and shows what there is.
func (u *session) bringUp(ctx context.Context) error {
	u.introduce()
	u.pods.start(u.plan.of(RoleMaster))
	if err := u.pods.await(ctx, startLimit); err != nil {
		return err
	}
	if err := u.pinClients(ctx); err != nil {
		return err
	}
	u.pods.start(u.plan.of(RoleWorker))
	u.pods.start(u.plan.of(RoleFuse))
	u.pods.start(u.plan.of(RoleProxy))
	if err := u.pods.await(ctx, startLimit); err != nil {
		return err
	}
	u.served = true
	if err := u.mountDataset(ctx); err != nil {
		return err
	}
	if err := u.countDataset(ctx); err != nil {
		return err
	}
	if err := apply.StartLoads(ctx, u.masters, u.loads, u.say); err != nil {
		return err
	}
	return u.showTables(ctx)
}

// pinClients adds the cluster's id to the properties for clients. While the cluster is stopped, another one may take its addresses.
func (u *session) pinClients(ctx context.Context) error {
	id, err := u.masters.ClusterID(ctx)
	if err != nil {
		return fmt.Errorf("ask for the cluster's id: %w", err)
	}
	u.plan.Client["goosefs.master.cluster.id"] = id
	return u.writeClientFile()
}

// introduce says what is going to be run, and what was decided differently from the manifest.
func (u *session) introduce() {
	if u.previous == nil {
		u.say("cluster %s in %s: %d masters, %d workers, addresses in %s", u.plan.Name, short(u.layout.Dir), u.runtime.Master.Replicas, u.runtime.Replicas, u.network)
	} else {
		u.say("cluster %s in %s, warm start: state and cache of %s ago are kept", u.plan.Name, short(u.layout.Dir), formatAge(time.Since(u.previous.Started)))
	}
	if u.sample != nil {
		u.say("dataset: %s, a web server in this process over %s", u.sample.url, short(u.layout.sample()))
	}
	for _, note := range u.plan.Notes {
		u.say("%s", strings.ReplaceAll(note, u.layout.Dir, short(u.layout.Dir)))
	}
	disks, err := disksOf(u.plan.tiers, u.runtime.Replicas)
	if err != nil {
		u.warn("%v", err)
	}
	for _, w := range checkDisks(disks) {
		u.warn("%s", w)
	}
	u.say("")
}

// report tells the story of a pod.
func (u *session) report(e event) {
	switch e.kind {
	case podReady:
		again := ""
		if e.restarts > 0 {
			again = fmt.Sprintf("   restarts %d", e.restarts)
		}
		u.say("%-*s   Running   %.1fs%s", u.width, e.pod, e.took.Seconds(), again)
	case podDied:
		last := "it printed nothing"
		if e.last != "" {
			last = "its last line: " + e.last
		}
		u.say("%s ended: %s; %s; restart %d in %s", e.pod, e.exit, last, e.restarts, e.took)
	case podStopped:
		u.say("%-*s   stopped", u.width, e.pod)
	case podKilled:
		u.warn("%s did not stop on SIGTERM and was killed", e.pod)
	}
}

// mountDataset makes the mount table as the manifest has it.
func (u *session) mountDataset(ctx context.Context) error {
	have, err := u.masters.Mounts(ctx)
	if err != nil {
		return fmt.Errorf("mount table: %w", err)
	}
	var ours []MountRecord
	if u.previous != nil {
		ours = u.previous.Dataset.Mounts
	}
	wanted := apply.Records(u.plan.Dataset)
	steps := apply.Decide(have, u.plan.Dataset, ours)
	// Until all is done, both may be there.
	if err := u.ledger.update(func(r *Record) {
		r.Dataset.Mounts = apply.Union(ours, wanted)
		r.Dataset.Complete = r.Dataset.Complete && apply.Unchanged(steps, ours, wanted)
	}); err != nil {
		return err
	}
	u.say("")
	if err := apply.Perform(ctx, u.masters, steps, u.say); err != nil {
		return err
	}
	return u.ledger.update(func(r *Record) { r.Dataset.Mounts = wanted })
}

// countDataset adds the dataset up. The first time it makes the masters know all of it, which costs the source requests for
// every file; later starts count what the masters know. If the source does not answer, a dataset that is known from before
// still serves what is cached.
func (u *session) countDataset(ctx context.Context) error {
	var total DatasetRecord
	next := time.Now().Add(progressEvery)
	progress := func(files int64) {
		if now := time.Now(); now.After(next) {
			next = now.Add(progressEvery)
			u.say("              %d files so far", files)
		}
	}
	known, complete := u.ledger.record().Dataset.Complete, true
	for _, m := range u.plan.Dataset {
		t, err := count(ctx, u.masters, m.AlluxioPath(), !known, progress)
		if err != nil && u.previous != nil && ctx.Err() == nil {
			u.warn("cannot compare %s with its source: %v; its old metadata remains", m.AlluxioPath(), err)
			complete = false
			t, err = count(ctx, u.masters, m.AlluxioPath(), false, progress)
		}
		if err != nil {
			return fmt.Errorf("load the names of %s: %w", m.AlluxioPath(), err)
		}
		total.Files += t.files
		total.UFSTotal += t.bytes
		for _, example := range t.examples {
			u.warn("left out of %s", example)
		}
		if more := t.incomplete - len(t.examples); more > 0 {
			u.warn("entries are left out of %d more folders below %s; goosefs fs ls FOLDER says which", more, m.AlluxioPath())
		}
	}
	return u.ledger.update(func(r *Record) {
		r.Dataset.Counted, r.Dataset.Files, r.Dataset.UFSTotal = true, total.Files, total.UFSTotal
		r.Dataset.Complete = complete
	})
}

// showTables prints what `kubectl get` would: pods, the runtime, the dataset; and the masters.
func (u *session) showTables(ctx context.Context) error {
	v := look(ctx, u.ledger.record())
	if v.ask(ctx, u.masters); v.problem != nil {
		return fmt.Errorf("no master answers: %w", v.problem)
	}
	for _, k := range kinds() {
		if err := u.table(k, v); err != nil {
			return err
		}
	}
	u.say("\n$ goosefs fs masterInfo\n%s", masterInfo(v.masters))
	return nil
}
