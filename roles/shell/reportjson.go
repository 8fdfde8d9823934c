package shell

import (
	"time"

	"goosefs/internal/client"
)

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
