package proxy

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"
)

const (
	keyKept      = 2 * time.Second // and so long a revoked key may still work
	strangersMax = 4               // keys that are looked up at once and were not known before: anybody can ask for that
	clientKept   = 5 * time.Minute // without a request
)

// users knows the keys that were used lately, and has a client for each of their users.
type users struct {
	own       *client.FS
	only      client.AccessKey // see [Options.Key]
	onlyKnown knownKey
	keyID     *regexp.Regexp
	lookups   singleflight.Group
	strangers *semaphore.Weighted

	mu struct {
		sync.Mutex
		keys    map[string]knownKey    // by id
		clients map[string]*userClient // by user
	}
}

type knownKey struct {
	user   string
	secret *s3api.Secret
	asked  time.Time
}

// userClient is guarded by the lock of users, but for fs.
type userClient struct {
	fs       *client.FS
	requests int
	used     time.Time
}

func newUsers(own *client.FS, only client.AccessKey) *users {
	u := &users{own: own, only: only, onlyKnown: knownKey{user: only.User, secret: s3api.NewSecret(only.Secret)},
		keyID: regexp.MustCompile(`^[\w.-]{1,128}$`), strangers: semaphore.NewWeighted(strangersMax)}
	u.mu.keys, u.mu.clients = map[string]knownKey{}, map[string]*userClient{}
	return u
}

// key finds a key by its id.
func (u *users) key(ctx context.Context, id string) (knownKey, error) {
	if u.only.ID != "" {
		if id != u.only.ID {
			return knownKey{}, s3api.InvalidAccessKeyID.Errorf("This endpoint takes only the key in AWS_ACCESS_KEY_ID, and not %.64q", id)
		}
		return u.onlyKnown, nil
	}
	u.mu.Lock()
	k, known := u.mu.keys[id]
	u.mu.Unlock()
	switch {
	case known && time.Since(k.asked) < keyKept:
		return k, nil
	case known:
	case !u.keyID.MatchString(id):
		return knownKey{}, s3api.InvalidAccessKeyID.Errorf("There is no access key %.64q", id)
	default:
		if err := u.strangers.Acquire(ctx, 1); err != nil {
			return knownKey{}, err
		}
		defer u.strangers.Release(1)
	}
	found, err, _ := u.lookups.Do(id, func() (any, error) { return u.lookUp(context.WithoutCancel(ctx), id) })
	return found.(knownKey), err
}

func (u *users) lookUp(ctx context.Context, id string) (knownKey, error) {
	asked := time.Now()
	found, err := u.own.FindAccessKey(ctx, id)
	k := knownKey{found.User, s3api.NewSecret(found.Secret), asked}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err == nil {
		u.mu.keys[id] = k
	} else if isAbsent(err) {
		delete(u.mu.keys, id)
		err = s3api.InvalidAccessKeyID.Errorf("%v", err)
	}
	return k, err
}

// client is that of a user, until done is called.
func (u *users) client(user string) (fs *client.FS, done func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	c := u.mu.clients[user]
	if c == nil {
		c = &userClient{fs: u.own.For(user)}
		u.mu.clients[user] = c
	}
	c.requests++
	return c.fs, func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		c.requests, c.used = c.requests-1, time.Now()
	}
}

// closeIdle closes the clients that nobody uses, until ctx ends.
func (u *users) closeIdle(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-time.After(clientKept):
			u.closeIf(func(c *userClient) bool { return c.requests == 0 && now.Sub(c.used) > clientKept })
		}
	}
}

func (u *users) close() { u.closeIf(func(*userClient) bool { return true }) }

func (u *users) closeIf(unwanted func(*userClient) bool) {
	var closing []*client.FS
	u.mu.Lock()
	for user, c := range u.mu.clients {
		if unwanted(c) {
			closing = append(closing, c.fs)
			delete(u.mu.clients, user)
		}
	}
	u.mu.Unlock()
	for _, fs := range closing {
		fs.Close()
	}
}

// Source is a directory that a cluster serves under its own path, such as /bucket/prefix.
type Source struct {
	Scope  string
	Client client.Config
}

// scope is [Options.Scope]. The directories above it exist only in the namespace, so an answer about any other key would be wrong: the
// real bucket may have it, and would never get it.
type scope string

func (s scope) contains(o object) bool { return strings.HasPrefix(o.path()+"/", string(s)+"/") }

// begins reports whether the keys in the scope begin with that of o.
func (s scope) begins(o object) bool { return strings.HasPrefix(string(s)+"/", "/"+o.bucket+"/"+o.key) }

// source is a scope with the client of its cluster.
type source struct {
	scope
	fs *client.FS
}

// sources are sorted by depth, the deepest first. So a key in two scopes belongs to the inner one.
type sources []source

func sortSources(all sources) sources {
	slices.SortStableFunc(all, func(a, b source) int { return cmp.Compare(len(b.scope), len(a.scope)) })
	return all
}

func (all sources) close() (err error) {
	for _, s := range all {
		err = errors.Join(err, s.fs.Close())
	}
	return err
}

// containing returns the client that has an object; nil if none has.
func (all sources) containing(o object) *client.FS {
	if i := slices.IndexFunc(all, func(s source) bool { return s.contains(o) }); i >= 0 {
		return all[i].fs
	}
	return nil
}

// listing returns the clients that may have keys which begin with that of o.
func (all sources) listing(o object) (found []*client.FS) {
	for _, s := range all {
		if strings.HasPrefix("/"+o.bucket+"/"+o.key, string(s.scope)+"/") {
			return append(found, s.fs)
		}
		if o.bucket == "" || s.begins(o) {
			found = append(found, s.fs)
		}
	}
	return found
}

func (all sources) refusal() error {
	var names []string
	for _, s := range all {
		names = append(names, "s3:/"+string(s.scope)+"/")
	}
	slices.Sort(names)
	return s3api.AccessDenied.Errorf("This endpoint serves only %s.", strings.Join(names, " and "))
}

// chooseSource admits what is in a scope, and what clients ask on their way to one. Deletions are checked key by key.
func (q *request) chooseSource(op operation) error {
	o := q.object
	if o.key == "" && o.bucket != "" && strings.HasPrefix(op.name, "List") {
		o.key = q.query.Get("prefix")
	}
	if from, err := parseSource(q.r.Header.Get("X-Amz-Copy-Source")); err == nil && q.sources.containing(from) == nil {
		return q.sources.refusal()
	}
	if q.fs = q.sources.containing(o); q.fs != nil {
		return nil
	}
	onTheWay := strings.HasPrefix(op.name, "List") || strings.HasPrefix(op.name, "Head") || op.name == "GetBucketLocation" ||
		op.name == "CreateBucket" || op.name == "DeleteObjects" || op.name == "PutObject" && o.directory()
	if below := q.sources.listing(o); onTheWay && len(below) > 0 {
		q.fs = below[0]
		return nil
	}
	return q.sources.refusal()
}

// about returns the request with the client that has another object, which [request.chooseSource] has admitted.
func (q *request) about(o object) *request {
	other := *q
	other.fs = q.sources.containing(o)
	return &other
}

// mergePages makes one page of those that several sources have given for a request. Of equal keys the earlier page's counts.
func mergePages(pages []*clusterpb.ObjectPage, limit int) *clusterpb.ObjectPage {
	if len(pages) == 1 {
		return pages[0]
	}
	merged := &clusterpb.ObjectPage{}
	for _, p := range pages {
		merged.Objects = append(merged.Objects, p.GetObjects()...)
	}
	slices.SortStableFunc(merged.Objects, func(a, b *clusterpb.ListedObject) int { return cmp.Compare(a.GetKey(), b.GetKey()) })
	merged.Objects = slices.CompactFunc(merged.Objects, func(a, b *clusterpb.ListedObject) bool { return a.GetKey() == b.GetKey() })
	for _, p := range pages {
		if n := len(p.GetObjects()); p.GetTruncated() && n > 0 { // its next keys may come before the rest of the others
			merged.Objects = slices.DeleteFunc(merged.Objects, func(o *clusterpb.ListedObject) bool { return o.GetKey() > p.Objects[n-1].GetKey() })
			merged.Truncated = true
		}
	}
	if limit = min(limit, maxListed); len(merged.Objects) > limit {
		merged.Objects, merged.Truncated = merged.Objects[:limit], true
	}
	return merged
}
