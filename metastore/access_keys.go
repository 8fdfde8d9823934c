package metastore

import (
	"syscall"

	"goosefs/metastore/metapb"
)

// MaxAccessKeys is how many there may be.
const MaxAccessKeys = 4096

// AccessKey lets a client of the S3 proxy act as a user.
type AccessKey struct {
	ID, User string
	Secret   string // may be sealed, see [ReplaceSecrets]
	Created  int64
}

func (k AccessKey) record() *metapb.AccessKeyRecord {
	return &metapb.AccessKeyRecord{Id: k.ID, User: k.User, Secret: k.Secret, Created: k.Created}
}

func accessKeyOf(r *metapb.AccessKeyRecord) AccessKey {
	return AccessKey{r.GetId(), r.GetUser(), r.GetSecret(), r.GetCreated()}
}

func decodeAccessKey(raw []byte) AccessKey {
	var r metapb.AccessKeyRecord
	unmarshal(raw, &r)
	return accessKeyOf(&r)
}

// accessKeyTable holds the access keys, by id.
type accessKeyTable struct{ *records }

func (t *records) accessKeys() accessKeyTable { return accessKeyTable{t} }

func (t accessKeyTable) find(id string) (k AccessKey, known bool) {
	raw := t.get(accessKeyKey(id))
	return decodeAccessKey(raw), raw != nil
}

func (t accessKeyTable) set(k AccessKey) {
	t.put(accessKeyKey(k.ID), marshal(k.record()))
	t.countMountChange()
}

func (t accessKeyTable) all() (all []AccessKey) {
	for _, raw := range t.scan(accessKeyKey(""), accessKeyKey("")) {
		all = append(all, decodeAccessKey(raw))
	}
	return all
}

func errNoAccessKey(op, id string) *Error {
	return errorf(op, id, syscall.ENOENT, "There is no access key %.64q", id)
}

// AccessKey finds one by its id; ENOENT if there is none.
func (s *Store) AccessKey(id string) (k AccessKey, err error) {
	err = s.read(func(t *tree) error {
		var known bool
		if k, known = t.accessKeys().find(id); !known {
			return errNoAccessKey("accesskey", id)
		}
		return nil
	})
	return k, err
}

// AccessKeys lists all, by id.
func (s *Store) AccessKeys() (all []AccessKey) {
	s.peek(func(t *tree) {
		all = t.accessKeys().all()
	})
	return all
}

// AddAccessKey stores a new key. Its Created does not count.
type AddAccessKey struct {
	Header
	Key AccessKey
}

// Encode is the command as the log holds it.
func (c AddAccessKey) Encode() []byte { return encode(c) }

func (c AddAccessKey) name() string { return "addaccesskey" }

func (c AddAccessKey) apply(t *tree) (*Result, error) {
	k := c.Key
	switch _, known := t.accessKeys().find(k.ID); {
	case !validName(k.ID) || k.User == "" || k.Secret == "":
		return nil, errorf(c.name(), "", syscall.EINVAL, "An access key needs an id, a user and a secret")
	case known:
		return nil, errorf(c.name(), k.ID, syscall.EEXIST, "The access key %s already exists", k.ID)
	case len(t.accessKeys().all()) >= MaxAccessKeys:
		return nil, errorf(c.name(), k.ID, syscall.ENOSPC, "There are %d access keys already: revoke some", MaxAccessKeys)
	}
	k.Created = c.Time
	t.accessKeys().set(k)
	return &Result{}, nil
}

// RemoveAccessKey removes a key.
type RemoveAccessKey struct {
	Header
	ID string
}

// Encode is the command as the log holds it.
func (c RemoveAccessKey) Encode() []byte { return encode(c) }

func (c RemoveAccessKey) name() string { return "removeaccesskey" }

func (c RemoveAccessKey) apply(t *tree) (*Result, error) {
	if _, known := t.accessKeys().find(c.ID); !known {
		return nil, errNoAccessKey(c.name(), c.ID)
	}
	t.put(accessKeyKey(c.ID), nil)
	t.countMountChange()
	return &Result{}, nil
}
