package object

import (
	"context"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

var _ ufs.HeaderKeeper = (*UFS)(nil)

// keptKey is in the metadata of a marker that only keeps a directory from going with its last key.
const keptKey = "Goosefs-Kept"

const noTags = "the store has no tags"

// metaPrefix begins the names of metadata in [ufs.Headers].
const metaPrefix = "x-amz-meta-"

// contentFields returns the fields of c by their names in [ufs.Headers].
func contentFields(c *store.Content) map[string]*string {
	return map[string]*string{
		"content-type": &c.Type, "content-encoding": &c.Encoding, "content-language": &c.Language,
		"content-disposition": &c.Disposition, "cache-control": &c.CacheControl, "expires": &c.Expires,
	}
}

// isOwnKey reports whether a key of metadata is goosefs's. Clients neither see nor set those.
func isOwnKey(key string) bool { return strings.HasPrefix(strings.ToLower(key), "goosefs-") }

// withHeaders describes an object as a client has put it. The token is left out if the client's metadata takes its room.
func (ds *describer) withHeaders(options store.Properties, h ufs.Headers) store.Properties {
	options.Tags = h.Tags
	for name, field := range contentFields(&options.Content) {
		*field = h.Fields[name]
	}
	for name, value := range h.Fields {
		key, is := strings.CutPrefix(name, metaPrefix)
		key = http.CanonicalHeaderKey(key)
		if _, taken := options.Metadata[key]; is && !taken && !isOwnKey(key) {
			options.Metadata[key] = value
		}
	}
	ds.fit(options.Metadata, tokenKey)
	options.Metadata = ds.timeInOwnNotation(options.Metadata)
	return options
}

// Headers implements [ufs.HeaderKeeper].
func (ds *describer) Headers(ctx context.Context, file ufs.Object) (h ufs.Headers, err error) {
	o, err := ds.headOf(ctx, "stat", file)
	if err != nil {
		return h, err
	}
	h.Fields = map[string]string{}
	for name, field := range contentFields(&o.Content) {
		if *field != "" {
			h.Fields[name] = *field
		}
	}
	if ds.opt.RFC3339Times {
		o.Metadata = store.Notation{}.Convert(o.Metadata) // clients of S3 expect seconds
	}
	for key, value := range o.Metadata {
		if !isOwnKey(key) {
			h.Fields[strings.ToLower(metaPrefix+key)] = value
		}
	}
	if !o.Tagged {
		return h, nil
	}
	if h.Tags, err = ds.Tags(ctx, file.Name); ufs.Refused(err) {
		err = nil // the object may be read all the same
	}
	return h, err
}

// Tags implements [ufs.HeaderKeeper].
func (ds *describer) Tags(ctx context.Context, name string) (map[string]string, error) {
	const op = "gettags"
	name, err := ds.enter(ctx, op, name)
	if err != nil {
		return nil, err
	}
	found, err := ds.allTags(ctx, op, name)
	return userTags(found), err
}

func (ds *describer) allTags(ctx context.Context, op, name string) (found map[string]string, err error) {
	tagger, ok := ds.store.(store.Tagger)
	if !ok {
		return nil, ds.failed(op, name, syscall.EOPNOTSUPP, noTags)
	}
	err = ds.do(ctx, op, name, func(ctx context.Context) (err error) {
		found, err = tagger.Tags(ctx, ds.key(name), "")
		return err
	})
	return found, err
}

// SetTags implements [ufs.HeaderKeeper]. A store that does not know the request could take it for that of the object itself, so it must
// first have answered one that only reads.
func (ds *describer) SetTags(ctx context.Context, file ufs.Object, wanted map[string]string) (err error) {
	const op = "settags"
	if file.Name, err = ds.enterTarget(ctx, op, file.Name); err != nil {
		return err
	}
	tagger, ok := ds.store.(store.Tagger)
	if !ok {
		return ds.failed(op, file.Name, syscall.EOPNOTSUPP, noTags)
	}
	if err := tagger.CheckTags(wanted); err != nil {
		return ds.failed(op, file.Name, syscall.EINVAL, err.Error())
	}
	if _, err := ds.headOf(ctx, op, file); err != nil {
		return err
	}
	old, err := ds.allTags(ctx, op, file.Name)
	if err != nil {
		return err
	}
	kept := map[string]string{completedTag: old[completedTag]}
	if maps.Copy(kept, wanted); old[completedTag] != "" && tagger.CheckTags(kept) == nil {
		wanted = kept
	}
	return ds.do(ctx, op, file.Name, func(ctx context.Context) error {
		return tagger.SetTags(ctx, ds.key(file.Name), "", wanted)
	})
}

// Release 0.6 stored the time at which an upload was completed in a tag, and not in a completion note. Every later copy of such an object
// needs two more rights. The tags are still read, and hidden from users.
const completedTag = "goosefs-completed" // seconds since 1970, by the store's clock

// userTags returns tags without goosefs's own.
func userTags(tags map[string]string) map[string]string {
	delete(tags, completedTag)
	return tags
}

// hasOnlyOwnTag reports whether a version is known to have [completedTag], and no other.
func (ds *describer) hasOnlyOwnTag(ctx context.Context, key, versionID string) bool {
	tagger, able := ds.store.(store.Tagger)
	if !able || versionID == "" {
		return false
	}
	tags, err := tagger.Tags(ctx, key, versionID)
	return err == nil && len(tags) == 1 && tags[completedTag] != ""
}

// taggedCompletion returns the time in the tag of a version; zero if it has none, or the store does not show it.
func (ds *describer) taggedCompletion(ctx context.Context, name, versionID string) (time.Time, error) {
	tagger, able := ds.store.(store.Tagger)
	if !able {
		return time.Time{}, nil
	}
	var tags map[string]string
	err := ds.do(ctx, "stat", name, func(ctx context.Context) (err error) {
		tags, err = tagger.Tags(ctx, ds.key(name), versionID)
		return err
	})
	if err != nil && (ufs.Retryable(err) || ctx.Err() != nil) {
		return time.Time{}, err
	}
	if seconds, err := strconv.ParseInt(tags[completedTag], 10, 64); err == nil {
		return time.Unix(seconds, 0), nil
	}
	return time.Time{}, nil
}

// A HEAD shows neither the ACL of an object nor its tags, so each takes a request of its own. Those have no condition. But the write that
// follows is held to the version that the HEAD has shown. A store that has none of them is asked once.

// withCarried adds the ACL and the tags to an object that a HEAD has described.
func (ds *describer) withCarried(ctx context.Context, op, name string, o store.Object) (store.Object, error) {
	o, err := ds.withACL(ctx, op, name, "", o)
	if err != nil {
		return o, err
	}
	return ds.withTags(ctx, op, name, o)
}

// withACL adds the ACL of a version, or with an empty id of the current one.
func (ds *describer) withACL(ctx context.Context, op, name, versionID string, o store.Object) (store.Object, error) {
	reader, able := ds.store.(store.ACLReader)
	if !able || ds.acls.lacked.Load() {
		return o, nil
	}
	err := ds.do(ctx, op, name, func(ctx context.Context) (err error) {
		o.ACL, err = reader.ACL(ctx, ds.key(name), versionID)
		return err
	})
	if unsupported(err) {
		ds.acls.learn(false)
	} else if ufs.Errno(err) != syscall.ENOENT { // the write finds out
		return o, err
	}
	return o, nil
}

// unsupported reports whether a store objects to a kind of request, whoever makes it.
func unsupported(err error) bool { return ufs.Refused(err) && ufs.Errno(err) != syscall.EACCES }

// withTags adds the tags, unless the object has been given some. It fails if the object has tags that the keys may not read.
func (ds *describer) withTags(ctx context.Context, op, name string, o store.Object) (store.Object, error) {
	if o.Tags != nil || !o.Tagged && (!ds.opt.HidesTags || ds.tagCounts.seen.Load()) {
		return o, nil
	}
	tags, err := ds.allTags(ctx, op, name)
	switch {
	case err == nil || unsupported(err) && !o.Tagged:
		if o.Tagged || len(tags) == 0 {
			ds.tagCounts.learn(true)
		}
	case ufs.Errno(err) == syscall.ENOENT:
	case !ufs.Refused(err):
		return o, err
	default:
		if tagged, failed := ds.hasUnreadTags(ctx, op, name, o); failed != nil {
			return o, failed
		} else if tagged && !ds.hasOnlyOwnTag(ctx, ds.key(name), o.VersionID) {
			return o, err
		}
	}
	if tags = userTags(tags); len(tags) > 0 {
		o.Tags = tags
	}
	return o, nil
}

// hasUnreadTags reports whether an object has tags, for keys that may not read them. Amazon shows those keys no count. But it denies them
// the copy of an object with tags. So it is asked for one whose condition cannot hold.
func (ds *describer) hasUnreadTags(ctx context.Context, op, name string, o store.Object) (tagged bool, err error) {
	if o.Tagged {
		return true, nil
	}
	err = ds.do(ctx, op, name, func(ctx context.Context) error {
		unmet := store.Ref{Key: ds.key(name), ETag: strings.Repeat("0", 32)}
		_, err := ds.store.Copy(ctx, unmet, unmet.Key, ds.copyOf(o, name), store.Condition{})
		tagged = store.Details(err).Denied.Name != ""
		return err
	})
	if ufs.Retryable(err) || ctx.Err() != nil {
		return false, err
	}
	return tagged, nil
}
