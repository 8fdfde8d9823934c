package shell

import (
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"
)

// The objects that --json prints. Sizes are bytes.

type fileJSON struct {
	Path        string    `json:"path"`
	Type        string    `json:"type"` // file, directory, link
	ID          int64     `json:"id"`
	Length      int64     `json:"length"`
	Children    int64     `json:"children,omitempty"`
	Cached      int64     `json:"cached"`
	Mode        string    `json:"mode"`
	Owner       string    `json:"owner"`
	Group       string    `json:"group"`
	Persistence string    `json:"persistence"`
	Created     time.Time `json:"created"`
	Modified    time.Time `json:"modified"`
	Accessed    time.Time `json:"accessed"`
	Target      string    `json:"target,omitempty"` // of a link
	UFSPath     string    `json:"ufsPath,omitempty"`
	BlockSize   int64     `json:"blockSize,omitempty"`
	MountPoint  bool      `json:"mountPoint,omitempty"`
	ACL         []string  `json:"acl,omitempty"`
	DefaultACL  []string  `json:"defaultAcl,omitempty"`
	Workers     []string  `json:"workers,omitempty"`
	Pinned      bool      `json:"pinned,omitempty"`
	TTL         int64     `json:"ttlMs,omitempty"`
}

func jsonOfFile(i client.Info, settings client.PathSettings) fileJSON {
	set := settings.Of(i.Path)
	f := fileJSON{
		Path: i.Path, Type: "file", ID: i.ID, Length: i.Length, Cached: cachedBytes(i), Mode: modeText(i), Owner: i.Owner, Group: i.Group,
		Persistence: i.Persistence, Created: i.Created.UTC(), Modified: i.Modified.UTC(), Accessed: i.Accessed.UTC(), UFSPath: secrets.MaskURI(i.UFSPath),
		BlockSize: i.BlockSize, MountPoint: i.MountPoint, Workers: hosts(i), Pinned: set.Pinned, TTL: set.TTL.GetTtlMs(),
	}
	switch {
	case i.Dir:
		f.Type, f.Length, f.Children = "directory", 0, i.Length
	case i.Symlink != "":
		f.Type, f.Target = "link", i.Symlink
	}
	if isExtended(i) {
		f.ACL, f.DefaultACL = aclTexts(aclOf(i)), aclTexts(i.DefaultACL)
	}
	return f
}

type mountJSON struct {
	Path       string            `json:"path"`
	UFS        string            `json:"ufs"`
	Type       string            `json:"type"`
	Capacity   int64             `json:"capacity"` // -1: unknown
	Used       int64             `json:"used"`
	ReadOnly   bool              `json:"readOnly"`
	Shared     bool              `json:"shared"`
	Properties map[string]string `json:"properties,omitempty"`
}

func jsonOfMount(m client.MountPoint) mountJSON {
	properties := make(map[string]string)
	for name, value := range m.Options {
		if properties[name] = value; conf.IsSecret(name) {
			properties[name] = "******"
		}
	}
	return mountJSON{m.Path, secrets.MaskURI(m.UFS), m.Type, m.Capacity, m.Used, m.ReadOnly, m.Shared, properties}
}

type namespaceJSON struct {
	Name    string    `json:"name"`
	Path    string    `json:"path"`
	UFS     string    `json:"ufs"`
	Write   string    `json:"writePolicy,omitempty"`
	Read    string    `json:"readPolicy,omitempty"`
	TTL     int64     `json:"ttlMs,omitempty"`
	Action  string    `json:"ttlAction,omitempty"`
	Created time.Time `json:"created"`
}

func jsonOfNamespace(n client.Namespace) namespaceJSON {
	j := namespaceJSON{Name: n.Name, Path: n.Dir.Path, UFS: secrets.MaskURI(n.Dir.UFSPath), Write: n.Write, Read: n.Read, TTL: n.TTL.Milliseconds(), Created: n.Dir.Created.UTC()}
	if n.TTL > 0 {
		j.Action = n.Action.String()
	}
	return j
}

// The objects of fsadmin report --json. Sizes are bytes.

type summaryJSON struct {
	Master      string      `json:"master"`
	WebPort     int         `json:"webPort"`
	Started     time.Time   `json:"started"`
	Version     string      `json:"version"`
	SafeMode    bool        `json:"safeMode"`
	LiveWorkers int         `json:"liveWorkers"`
	LostWorkers int         `json:"lostWorkers"`
	Capacity    int64       `json:"capacity"`
	Used        int64       `json:"used"`
	Tiers       []tierJSON  `json:"tiers"`
	Pending     backlogJSON `json:"pending"`
}

type tierJSON struct {
	Alias    string `json:"alias"`
	Capacity int64  `json:"capacity"`
	Used     int64  `json:"used"`
}

func jsonOfTiers(tiers []client.Tier) []tierJSON {
	list := []tierJSON{}
	for _, t := range tiers {
		list = append(list, tierJSON{t.Alias, t.Quota, t.Used})
	}
	return list
}

type workerJSON struct {
	Worker   string     `json:"worker"`
	Live     bool       `json:"live"`
	Silent   int64      `json:"lastContactMs"` // ago
	Capacity int64      `json:"capacity"`
	Used     int64      `json:"used"`
	Tiers    []tierJSON `json:"tiers"`
}

func jsonOfWorker(w client.Worker) workerJSON {
	own := storageOf([]client.Worker{w})
	return workerJSON{w.Host, w.Live, w.LastContact.Milliseconds(), own.quota, own.used, jsonOfTiers(own.tiers)}
}

// sourceJSON is a mount, and what was asked of its under file system.
type sourceJSON struct {
	mountJSON
	Requests *requestsJSON `json:"requests,omitempty"`
	Pending  *backlogJSON  `json:"pending,omitempty"`
}

type requestsJSON struct {
	Get       int64 `json:"get"`
	List      int64 `json:"list"`
	Head      int64 `json:"head"`
	Put       int64 `json:"put"`
	Other     int64 `json:"other"`
	Received  int64 `json:"received"`
	Sent      int64 `json:"sent"`
	Errors    int64 `json:"errors"`
	Throttled int64 `json:"throttled"`
}

func jsonOfSource(m client.MountPoint, r client.SourceReport, b client.Backlog) sourceJSON {
	j := sourceJSON{mountJSON: jsonOfMount(m)}
	if c, counted := r.Requests[m.ID]; counted {
		j.Requests = &requestsJSON{c.Get, c.List, c.Head, c.Put, c.Other, c.Received, c.Sent, c.Errors, c.Throttled}
	}
	for _, pending := range b.Mounts {
		if pending.Path == m.Path {
			j.Pending = new(jsonOfBacklog(pending))
		}
	}
	return j
}

type jobJSON struct {
	ID      int64     `json:"id"`
	Name    string    `json:"name"`
	Status  string    `json:"status"`
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"`
}

// objects prints each of a list as JSON.
func objects[T, J any](s *session, list []T, of func(T) J) error {
	for _, x := range list {
		if err := s.json(of(x)); err != nil {
			return err
		}
	}
	return nil
}
