package proxy

import (
	"encoding/xml"
	"maps"
	"net/http"
	"slices"
	"strings"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"

	"golang.org/x/sync/errgroup"
)

const (
	maxDeleted    = 1000 // keys in one request
	deletesAtOnce = 16
)

func (q *request) deleteObject() error {
	match, err := writeCondition(q.r.Header, "If-Match")
	if err != nil {
		return err
	}
	if err = q.delete(q.object, match); isAbsent(err) && match == "" { // with a condition, success says that this request has taken the object
		_, err = q.statBucket(q.bucket)
	}
	if err == nil {
		q.begin(http.StatusNoContent)
	}
	return err
}

func (q *request) delete(o object, match string) error {
	fs := q.sources.containing(o)
	if fs == nil {
		return q.sources.refusal()
	}
	return fs.DeleteObject(q.ctx, &clusterpb.DeleteObjectRequest{Path: o.path(), Directory: o.directory(), IfMatch: match})
}

type deleteRequest struct {
	XMLName xml.Name `xml:"Delete"`
	Quiet   bool
	Objects []deletedKey `xml:"Object"`
}

type deletedKey struct {
	Key       string
	VersionID string `xml:"VersionId,omitempty"`

	// Conditions of the request.
	ETag             string `xml:",omitempty"`
	Size             string `xml:",omitempty"`
	LastModifiedTime string `xml:",omitempty"`

	// Why it is not deleted.
	Code    s3api.Code `xml:",omitempty"`
	Message string     `xml:",omitempty"`
}

type deleteResult struct {
	XMLName xml.Name `xml:"DeleteResult"`
	result
	Deleted []deletedKey
	Errors  []deletedKey `xml:"Error"`
}

func (q *request) deleteObjects() error {
	var req deleteRequest
	b, err := q.body()
	if err == nil {
		err = readXML(b, &req)
	}
	if err != nil {
		return err
	}
	if len(req.Objects) == 0 || len(req.Objects) > maxDeleted {
		return s3api.MalformedXML.Errorf("The request names %d keys, and may name 1 to %d.", len(req.Objects), maxDeleted)
	}
	if _, err := q.statBucket(q.bucket); err != nil {
		return err
	}
	failures := make([]error, len(req.Objects))
	var deleting errgroup.Group
	deleting.SetLimit(deletesAtOnce)
	for _, round := range deletionRounds(req.Objects) {
		for _, i := range round {
			deleting.Go(func() error {
				failures[i] = q.deleteKey(req.Objects[i])
				return nil
			})
		}
		deleting.Wait()
	}
	var answer deleteResult
	for i, k := range req.Objects {
		told := deletedKey{Key: k.Key, VersionID: k.VersionID}
		if err := failures[i]; err != nil && (!isAbsent(err) || k.ETag != "") {
			told.Code, told.Message = errorOf(err).Code, errorOf(err).Message
			answer.Errors = append(answer.Errors, told)
		} else if !req.Quiet {
			answer.Deleted = append(answer.Deleted, told)
		}
	}
	q.send(http.StatusOK, answer)
	return nil
}

// deletionRounds groups the indexes of keys so that each directory comes after all that is in it: first the files, then the directories from
// the deepest up. A directory that is not empty in its turn stays if it has a mode or an owner of its own.
func deletionRounds(keys []deletedKey) [][]int {
	var files []int
	dirs := map[int][]int{} // by depth
	for i, k := range keys {
		if strings.HasSuffix(k.Key, "/") {
			depth := strings.Count(k.Key, "/")
			dirs[depth] = append(dirs[depth], i)
		} else {
			files = append(files, i)
		}
	}
	rounds := [][]int{files}
	for _, depth := range slices.Backward(slices.Sorted(maps.Keys(dirs))) {
		rounds = append(rounds, dirs[depth])
	}
	return rounds
}

func (q *request) deleteKey(k deletedKey) error {
	switch err := checkKey(k.Key); {
	case err != nil:
		return err
	case k.VersionID != "" && k.VersionID != nullVersion:
		return errVersion()
	case k.Size+k.LastModifiedTime != "":
		return s3api.NotImplemented.Errorf("The only condition of a deletion is its ETag.")
	}
	return q.delete(object{q.bucket, k.Key}, unquoted(k.ETag))
}
