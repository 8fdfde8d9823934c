package proxy

import (
	"context"
	"regexp"
	"sync"
	"time"

	"goosefs/internal/client"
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
