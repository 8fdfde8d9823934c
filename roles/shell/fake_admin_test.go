package shell

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/doctor"
)

func (f *fakeCluster) OpenInfo(i client.Info) file {
	x, err := f.Open(context.Background(), i.Path)
	if err != nil {
		panic(err) // it was there a moment ago
	}
	return x
}

func (f *fakeCluster) SetAttributes(_ context.Context, p string, a client.Attributes) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, err := f.lookupLocked("setattribute", p)
	if err != nil {
		return err
	}
	list := []string{i.Path}
	if a.Recursive {
		list = f.belowLocked(p)
	}
	for _, q := range list {
		n := f.mu.nodes[q]
		if a.Mode != nil {
			n.Mode = *a.Mode
		}
		if a.Owner != nil {
			n.Owner = *a.Owner
		}
		if a.Group != nil {
			n.Group = *a.Group
		}
	}
	return nil
}

// CheckConsistency finds what the directive changed of files; a look at them sets it right.
func (f *fakeCluster) CheckConsistency(_ context.Context, p string) (wrong []string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.lookupLocked("check", p); err != nil {
		return nil, err
	}
	for _, q := range f.belowLocked(p) {
		if f.mu.fails["changed "+q] != nil {
			wrong = append(wrong, q)
		}
	}
	return wrong, nil
}

// Process is one of a cluster whose hosts are as hosts says.
func (f *fakeCluster) Process(_ context.Context, addr string) (*clusterpb.ProcessDescription, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.mu.fails["process "+addr]; err != nil {
		return nil, err
	}
	p := &clusterpb.ProcessDescription{LogLevel: cmp.Or(f.admin.levels[addr], "info"), Host: fmt.Appendf(nil, `{"host":%q,"timeMs":%d}`, doctor.HostOf(addr), time.Now().UnixMilli())}
	if facts := f.admin.hosts[addr]; facts != "" {
		p.Host = []byte(facts)
	}
	for _, e := range conf.Defaults().All() {
		value := e.Shown()
		if own, ok := f.admin.properties[addr+" "+e.Name]; ok {
			value = own
		}
		p.Properties = append(p.Properties, &clusterpb.ProcessProperty{Name: e.Name, Value: value, Source: "DEFAULT"})
	}
	return p, nil
}

// CheckPorts finds all ports open.
func (f *fakeCluster) CheckPorts(context.Context, string, []string) (map[string]string, int, error) {
	return nil, 0, nil
}

func (f *fakeCluster) ConsoleLink(_ context.Context, master string) (*clusterpb.ConsoleLink, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	url := "http://" + doctor.HostOf(cmp.Or(master, f.mu.state.Leader)) + ":26001/login#TICKET"
	return &clusterpb.ConsoleLink{Url: url, User: "hadoop", ValidMs: 120_000}, f.mu.fails["console "+master]
}

func (f *fakeCluster) MountSessions(context.Context) ([]*clusterpb.MountSession, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return []*clusterpb.MountSession{
		{Host: "10.0.0.7", Connected: true}, {Host: "gpu-1", Point: "/mnt/a\nb", Release: "0.5.0", OpenFiles: 1200},
	}, f.mu.fails["sessions /"]
}

func (f *fakeCluster) SetLogLevel(_ context.Context, addr, level string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.mu.fails["process "+addr]; err != nil {
		return "", err
	}
	was := cmp.Or(f.admin.levels[addr], "info")
	f.admin.levels[addr] = level
	return was, nil
}

func (f *fakeCluster) ClearMetrics(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.calls = append(f.mu.calls, "clear metrics")
	return f.mu.fails["clear /"]
}

func (f *fakeCluster) ClearWorkerMetrics(_ context.Context, addr string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.calls = append(f.mu.calls, "clear metrics of "+addr)
	return f.mu.fails["clear "+addr]
}

func (f *fakeCluster) BlockInfo(_ context.Context, id int64) (client.BlockInfo, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.belowLocked("/") {
		i := f.mu.nodes[p]
		for _, b := range i.Blocks {
			if b.ID != id {
				continue
			}
			x := client.BlockInfo{Block: b, File: i.ID, Path: i.Path}
			for _, l := range b.Locations {
				if l.Cached() {
					x.Holders = append(x.Holders, client.BlockHolder{WorkerID: l.WorkerID, Host: l.Host, Port: l.Port, Live: true, Bytes: b.Length})
				}
			}
			return x, nil
		}
	}
	return client.BlockInfo{}, faultf("block", fmt.Sprint(id), syscall.ENOENT, "block %d: no such file or directory", id)
}

func (f *fakeCluster) SetUFSMode(_ context.Context, ufs string, mode client.UFSMode) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.mu.mounts {
		if m := &f.mu.mounts[i]; strings.TrimRight(m.UFS, "/") == strings.TrimRight(ufs, "/") {
			m.ReadOnly = mode == client.UFSReadOnly
			return nil
		}
	}
	return faultf("ufs mode", ufs, syscall.ENOENT, "%s is not mounted; goosefs fs mount lists what is", ufs)
}

func (f *fakeCluster) StateLockHolders(context.Context) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return nil, f.mu.fails["lock /"]
}

// fakeAdmin is what processes of a fake cluster say of themselves, by address.
type fakeAdmin struct {
	levels     map[string]string
	hosts      map[string]string // JSON of hostcheck.Facts
	properties map[string]string // by address and name
	settings   client.PathSettings
}

// fakeHost has the surroundings of a test: nothing of the real host is asked.
func fakeHost(props []string) surroundings {
	return surroundings{
		load: func(role conf.Role) (*conf.Conf, []conf.Warning, error) {
			return conf.Load(conf.Input{Args: props, Env: func(string) string { return "" }, EtcDir: "conf", Role: role})
		},
		host: func(_ context.Context, _ *conf.Conf, name string) hostcheck.Facts {
			f := hostcheck.Facts{
				Host: name, TimeMs: time.Now().UnixMilli(), Kernel: "6.12.0", OpenFiles: 1 << 20,
				Names:   []hostcheck.Name{{Name: name, Addresses: []string{"192.0.2.7"}}},
				Folders: []hostcheck.Folder{{Property: "goosefs.worker.tieredstore.level0.dirs.quota", Path: "/mnt/ssd", Quota: 1 << 30, Disk: 1, Size: 4 << 30}},
			}
			if slices.Contains(props, "-Djava.test.sick=true") {
				f.Kernel, f.Abilities, f.Folders[0].Quota = "5.10.0", map[string]bool{"FUSE resend": false}, 8<<30
			}
			return f
		},
		hostname: func() (string, error) { return "here", nil },
		listen: func(addr string) error {
			if strings.HasSuffix(addr, ":9203") {
				return fmt.Errorf("listen tcp %s: %w", addr, syscall.EADDRINUSE)
			}
			return nil
		},
		journal: func(context.Context) ([]byte, error) {
			return []byte("level=INFO msg=mounted fs.cosn.userinfo.secretKey=hush ufs=https://me:hush@example.org/\n"), nil
		},
		pages:  "drop_caches",
		fuse:   new(fakeFuseHost),
		isHere: func(host string) bool { return host == "127.0.0.1" },
		now:    func() time.Time { return time.Date(2026, 3, 11, 3, 46, 15, 0, time.UTC) },
	}
}

func (f *fakeCluster) PathSettings(context.Context) (client.PathSettings, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.admin.settings, f.mu.fails["settings /"]
}

func (f *fakeCluster) ChangeSettings(_ context.Context, p string, c client.SettingsChange) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.lookupLocked("set", p); err != nil {
		return err
	}
	f.admin.settings, _, err = f.admin.settings.With(c.Request(p))
	return err
}

func (f *fakeCluster) HotFiles(_ context.Context, addr string) (map[int64]int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	hot := map[int64]int64{77: 5}
	if i := f.mu.nodes["/data/part"]; i != nil {
		hot[i.ID] = 6000
	}
	return hot, f.mu.fails["process "+addr]
}

func (f *fakeCluster) FilePath(_ context.Context, id int64) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p, i := range f.mu.nodes {
		if i.ID == id {
			return p, nil
		}
	}
	return "", syscall.ENOENT
}

func (f *fakeCluster) PlanRecovery(context.Context) (client.Recovery, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return client.Recovery{Survivor: "hbase-master-0:26000", Pending: 7, Parked: 2, Journals: []client.MasterJournal{
		{JournalAddress: "hbase-master-0:26002", State: client.JournalKept, Last: 4711},
		{JournalAddress: "hbase-master-1:26002", State: client.JournalGone},
		{JournalAddress: "hbase-master-2:26002", State: client.JournalUnknown},
		{JournalAddress: "hbase-master-3:26002", State: client.JournalKept, Last: 4700},
	}}, f.mu.fails["plan /"]
}

func (f *fakeCluster) Recover(_ context.Context, survivor string, _ bool) (client.Recovery, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.state.Recovered = time.UnixMilli(1)
	return client.Recovery{Survivor: survivor, Began: f.mu.state.Recovered}, f.mu.fails["recover /"]
}

func (f *fakeCluster) Rejoin(_ context.Context, master, _ string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.fails["rejoin "+master]
}

// LostFiles are the files that say so. Who had them is the last worker, if that is lost.
func (f *fakeCluster) LostFiles(_ context.Context, most int64) (files []client.LostFile, count int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.mu.fails["lost /"]; err != nil {
		return nil, 0, err
	}
	for _, p := range slices.Sorted(maps.Keys(f.mu.nodes)) {
		i := f.mu.nodes[p]
		if i.Persistence != "LOST" {
			continue
		}
		if count++; count > most {
			continue
		}
		lost := client.LostFile{Path: p, Length: i.Length, Block: int64(len(i.Blocks)) - 1}
		if n := len(f.mu.workers); n > 0 && !f.mu.workers[n-1].Live {
			lost.Worker, lost.Contact = fmt.Sprint(f.mu.workers[n-1].Host, ":", f.mu.workers[n-1].Port), f.mu.workers[n-1].LastContact
		}
		files = append(files, lost)
	}
	return files, count, nil
}

func (f *fakeCluster) Uploads(context.Context) ([]client.Upload, error) { return nil, nil }
