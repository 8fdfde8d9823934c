package gs

import (
	"slices"

	"goosefs/ufs/object/keys"
	"goosefs/ufs/options"
)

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
