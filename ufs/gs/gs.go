// Package gs is the under file system of a bucket of Google's Cloud Storage: gs://bucket/prefix, or gcs://. It speaks the XML API, which is S3's
// protocol without conditions by ETag on writes, without copies of ranges, and with a request for each removal. What buckets have in common is in
// package object.
//
// A request has S3's headers or Google's, never both. With an HMAC key it has S3's, and so no condition. Otherwise it has Google's, and a write in
// one request can say that the name must be free.
package gs

import (
	"errors"
	"log/slog"
	"net/http"
	"os"
	"slices"

	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// google is the endpoint where none is named.
const google = "storage.googleapis.com"

// New mounts a prefix of a bucket by its URI. It does not connect.
func New(uri string, given map[string]string, log *slog.Logger) (*object.UFS, error) {
	opt, err := configure(uri, given, keys.CloudOf(os.DirFS("/sys")), log)
	if err != nil {
		return nil, object.Refused(opt.URI, err)
	}
	return object.New(opt)
}

// configure reads the URI and the options of a mount. cloud is the host's.
func configure(uri string, given map[string]string, cloud keys.Cloud, log *slog.Logger) (opt object.Options, err error) {
	opt = object.ProfileNamed("google").Apply(object.Options{Region: "auto", Lookup: minio.BucketLookupPath, RFC3339Times: true, Logger: log})
	if opt.URI, opt.Bucket, opt.Prefix, err = object.ParseURI(uri); err != nil {
		return opt, err
	}
	v, _, err := Options().Read(given)
	if err != nil {
		return opt, err
	}
	if opt.Endpoint, opt.Plain, err = keys.ProfileEndpoint(endpoint, v.Or(endpoint, google)); err != nil {
		return opt, err
	}
	if err := transfers().Read(&opt, v); err != nil {
		return opt, err
	}
	opt.Storage = v[storageClass]
	switch {
	case (v[hmacID] == "") != (v[hmacSecret] == ""):
		return opt, errors.New("options " + hmacID + " and " + hmacSecret + " go together: one is missing")
	case v[hmacID] != "" && (v[keyFile] != "" || v[authType] != ""):
		return opt, errors.New("option " + hmacID + " does not go with " + keyFile + " or " + authType + ": remove one")
	case v[hmacID] != "":
		opt.Credentials, opt.Dialect = credentials.NewStaticV4(v[hmacID], v[hmacSecret], ""), dialect{hmac: true}
		return opt, nil
	}
	tokens, err := tokensOf(v, !opt.Plain && ofGoogle(opt.Endpoint), cloud, log)
	opt.Dialect, opt.Forbids, opt.NoKeys = dialect{tokens: tokens}, true, remedy
	return opt, err
}

// Google's class ARCHIVE can be read at once, unlike the classes of that name elsewhere. So package object knows it as online.
const (
	classHeader = "X-Amz-Storage-Class"
	online      = "ONLINE_ARCHIVE"
)

// dialect implements [object.Dialect].
type dialect struct {
	hmac   bool                     // requests are signed as S3's
	tokens *credentials.Credentials // of OAuth, as the SessionToken; nil: none
}

// Request implements [object.Dialect].
func (d dialect) Request(r *http.Request) error {
	if r.Header.Get(classHeader) == online {
		r.Header.Set(classHeader, "ARCHIVE")
	}
	if d.hmac {
		return nil
	}
	if r.Header.Get(object.Forbid) != "" && r.Method == http.MethodPut { // an upload in parts takes no condition
		r.Header.Set("X-Goog-If-Generation-Match", "0")
	}
	r.Header.Del(object.Forbid)
	keys.RenameOptions(r.Header, "X-Amz-", "X-Goog-")
	token, err := d.tokens.GetWithContext(nil)
	if token.SessionToken != "" {
		r.Header.Set("Authorization", "Bearer "+token.SessionToken)
	}
	return err
}

// Answer implements [object.Dialect].
func (d dialect) Answer(answer *http.Response) {
	h := answer.Header
	keys.RenameOptions(h, "X-Goog-Meta-", "X-Amz-Meta-")
	keys.RenameOptions(h, "X-Goog-Storage-Class", classHeader)
	if h.Get(classHeader) == "ARCHIVE" {
		h.Set(classHeader, online)
	}
	keys.RenameOptions(h, "X-Guploader-Uploadid", "X-Amz-Request-Id")
	if answer.StatusCode == http.StatusUnauthorized && d.tokens != nil {
		d.tokens.Expire()
	}
}

// The options that are read, by the first of their names.
const (
	endpoint     = "fs.gs.storage.root.url"
	authType     = "fs.gs.auth.type"
	keyFile      = "fs.gs.auth.service.account.json.keyfile"
	hmacID       = "fs.gcs.accessKeyId"
	hmacSecret   = "fs.gcs.secretAccessKey"
	storageClass = "goosefs.underfs.gs.storage.class"
)

func transfers() keys.OptionNames {
	return keys.OptionNames{
		PartSize: "goosefs.underfs.gs.upload.part.size", Uploads: "goosefs.underfs.gs.upload.threads",
		CleanAge: "goosefs.underfs.gs.intermediate.upload.clean.age", Connections: "goosefs.underfs.gs.connections.max",
	}
}

// Options are all the options of a mount of Google's Cloud Storage, as the users of Hadoop and Alluxio write them.
func Options() options.Table {
	return slices.Concat(options.Table{
		{Name: endpoint, Default: google, Meaning: "host[:port] or URL of the store, without the bucket"},
		{Name: keyFile, Aliases: []string{"google.cloud.auth.service.account.json.keyfile", "fs.gcs.credential.path"},
			Default: "$GOOGLE_APPLICATION_CREDENTIALS, or gcloud's application default credentials", Meaning: "JSON file of a service account or a user, read again when it changes"},
		{Name: hmacID, Secret: true, Meaning: "HMAC key, instead of that file"},
		{Name: hmacSecret, Secret: true, Meaning: "its secret"},
		{Name: authType, Aliases: []string{"google.cloud.auth.type"}, Default: "APPLICATION_DEFAULT", Meaning: "or SERVICE_ACCOUNT_JSON_KEYFILE, COMPUTE_ENGINE or UNAUTHENTICATED, to look nowhere else"},
		{Name: storageClass, Meaning: "storage class of new files"},
	}, transfers().Options(), options.Table{
		{Name: "fs.gs.auth.service.account.enable", Aliases: []string{"google.cloud.auth.service.account.enable"}, Refused: true, Harmless: []string{"true"}, Meaning: "see " + authType},
		options.Rest("goosefs.underfs.gs.", "alluxio.underfs.gcs.", "fs.gs.", "fs.gcs.", "google.cloud."),
	})
}
