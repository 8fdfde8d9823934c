package operator

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/kubernetes/internal/rollout"
	"goosefs/kubernetes/plan"
	"goosefs/roles/apply"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	k8s "sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	answerWithin = 3 * time.Second  // masters that do not answer are asked again in the next round
	countEvery   = 10 * time.Minute // the files of a dataset
)

// sessions are clients of the clusters' masters.
type sessions struct {
	*api
	networks sync.Map // the wire.Network to a runtime's masters, by its UID

	mu  sync.Mutex
	all map[string]*session // by namespace/name
}

// session is a client of one cluster.
type session struct {
	masters []string
	fs      *client.FS
	stop    context.CancelFunc

	mu       sync.Mutex
	counted  plan.Facts // Total and Files
	counting bool
	at       time.Time      // when they were counted
	of       []apply.Record // the mounts then

	lost     int64     // files, when they were last counted
	lostNext time.Time // when they are counted again
	lostBusy bool

	told    [sha256.Size]byte // of the mounts that the masters were told last, secrets and all
	retries retries
}

// ofCluster is the client of a cluster.
func (s *sessions) ofCluster(c plan.Cluster) (*session, error) {
	masters, err := c.Masters()
	if err != nil {
		return nil, err
	}
	return s.of(c.Runtime.Namespace+"/"+c.Runtime.Name, s.networkOf(&metav1.ObjectMeta{Namespace: c.Runtime.Namespace, UID: c.Owner.UID}), masters)
}

// of is the client of a cluster, whose masters have moved if their list has changed.
func (s *sessions) of(key string, network wire.Network, masters []string) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.all[key]; old != nil {
		if slices.Equal(old.masters, masters) {
			return old, nil
		}
		old.close()
		delete(s.all, key)
	}
	fs, err := client.New(client.Config{
		Masters: masters, Network: network, RetryFor: answerWithin, RefusedFor: answerWithin, ConnectTimeout: time.Second,
		Login: auth.Self(), // the user of the image, as masters are: theirs may do everything
	})
	if err != nil {
		return nil, err
	}
	if s.all == nil {
		s.all = map[string]*session{}
	}
	s.all[key] = &session{masters: masters, fs: fs}
	return s.all[key], nil
}

func (s *sessions) forget(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.all[key]; old != nil {
		old.close()
		delete(s.all, key)
	}
}

func (s *session) close() {
	s.mu.Lock()
	if s.stop != nil {
		s.stop()
	}
	s.mu.Unlock()
	s.fs.Close()
}

// facts are what is known of the dataset, and of the workers.
func (s *session) facts(workers []client.Worker) *plan.Facts {
	s.countLost()
	s.mu.Lock()
	facts := s.counted
	facts.Lost = s.lost
	s.mu.Unlock()
	for _, w := range workers {
		for _, t := range w.Tiers {
			if w.Live {
				facts.Capacity, facts.Cached = facts.Capacity+t.Quota, facts.Cached+t.Used
			}
		}
	}
	return &facts
}

// count adds up the dataset in the background, when it has changed and from time to time.
func (s *session) count(mounts []manifest.Mount) {
	now := apply.Records(mounts)
	s.mu.Lock()
	defer s.mu.Unlock()
	same := slices.EqualFunc(s.of, now, func(a, b apply.Record) bool {
		return a.Path == b.Path && a.UFS == b.UFS && maps.Equal(a.Options, b.Options)
	})
	if s.counting || same && time.Since(s.at) < countEvery {
		return
	}
	if !same {
		s.counted = plan.Facts{}
	}
	ctx, stop := context.WithCancel(context.Background())
	s.counting, s.stop, s.of = true, stop, now
	go func() {
		defer stop()
		var total plan.Facts
		var err error
		for _, m := range now {
			err = errors.Join(err, s.add(ctx, m.Path, &total))
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.counting, s.stop = false, nil
		if err != nil {
			s.of = nil // the next round tries again
			return
		}
		total.Counted = true
		s.counted, s.at = total, time.Now()
	}()
}

// countLost counts lost files in the background. The leader looks at every file for it, so a large namespace is asked seldom.
func (s *session) countLost() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lostBusy || time.Now().Before(s.lostNext) {
		return
	}
	s.lostBusy = true
	go func() {
		began := time.Now()
		_, lost, err := s.fs.LostFiles(context.Background(), 0) // it ends when the session is closed
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.lostBusy = false; err == nil {
			s.lost, s.lostNext = lost, time.Now().Add(min(50*time.Since(began), time.Hour))
		}
	}()
}

// add adds what is below a folder.
func (s *session) add(ctx context.Context, folder string, total *plan.Facts) error {
	var below []string
	for info, err := range s.fs.List(ctx, folder, client.StatOptions{}) {
		switch {
		case err != nil:
			return err
		case info.Dir:
			below = append(below, info.Path)
		case info.Symlink == "":
			total.Files, total.Total = total.Files+1, total.Total+info.Length
		}
	}
	for _, folder := range below {
		if err := s.add(ctx, folder, total); err != nil {
			return err
		}
	}
	return nil
}

// isOldMaster reports whether a master's pod has the journal, and that hash of the spec as it is now. One of release 0.5 has no hash.
func isOldMaster(pod *corev1.Pod, runtime k8s.Object, c plan.Cluster) bool {
	c.OldMaster = true
	objects, err := c.Processes() // the caller reports the error
	if err != nil || c.Durable != nil {
		return false
	}
	spec, known := pod.Annotations[rollout.SpecAnnotation]
	return !known || spec == templateOf(objects, runtime, "master").Annotations[rollout.SpecAnnotation]
}
