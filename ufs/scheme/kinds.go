package scheme

import (
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/azure"
	"goosefs/ufs/cosn"
	"goosefs/ufs/gs"
	"goosefs/ufs/hdfs"
	"goosefs/ufs/hf"
	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/options"
	"goosefs/ufs/oss"
	"goosefs/ufs/s3"
	"goosefs/ufs/web"
)

// A Kind is what users need to know to mount one kind of under file system.
type Kind struct {
	Name    string
	URIs    string
	Options options.Table
}

// Kinds are all kinds, the remote ones first.
func Kinds() []Kind {
	return []Kind{
		{KindS3, "s3://bucket/folder, s3a://bucket/folder", s3.Options()},
		{KindCOS, "cosn://bucket-appid/folder, cos://bucket-appid/folder", cosn.Options()},
		{KindOSS, "oss://bucket/folder", oss.Options()},
		{KindGS, "gs://bucket/folder, gcs://bucket/folder", gs.Options()},
		{KindAzure, "az://container/folder, abfss://container@account.dfs.core.windows.net/folder, abfs://…, wasbs://…, wasb://…", azure.Options()},
		{KindHDFS, "hdfs://nameservice/folder, hdfs://host:port/folder", hdfs.Options()},
		{KindWeb, "https://host/folder/, http://host/folder/", webTable()},
		{KindHub, "hf://owner/model, hf://datasets/owner/name@revision/folder", slices.Concat(hf.Options(), addressTable(), options.Table{options.Rest("goosefs.underfs.hf.")})},
		{KindLocal, "/folder, file:///folder, local:///folder", nil},
	}
}

func webTable() options.Table {
	return slices.Concat(options.Table{
		{Name: webTimeout, Aliases: []string{webTimeoutAsIs}, Default: "60s", Meaning: "How long a call may take."},
		{Name: webLastModified, Default: "that of HTTP", Meaning: "The date format of the header Last-Modified, as a Java pattern."},
		{Name: webParentNames, Default: "Parent Directory,..,../", Meaning: "The texts of links to the parent folder."},
		{Name: webTitles, Default: "Index of,Directory listing for", Meaning: "How the titles of index pages begin."},
		{Name: web.MirrorsOption, Meaning: "Hosts that files may be redirected to, such as mirror.example.org, *.example.org or *."},
		{Name: web.FileOption, Default: "as the server says", Meaning: "true if the URL is that of one file. The master sets it, and it cannot be changed."},
	}, addressTable(), link.LimitOptions("32", webConnections), options.Table{options.Rest("goosefs.underfs.web.")})
}

// addressTable has the options for all sources that redirect: web directories and the hub.
func addressTable() options.Table {
	return options.Table{
		{Name: webAllow, Meaning: "Addresses and networks that may be connected to although they are link-local."},
		{Name: webDeny, Meaning: "Addresses and networks that must not be connected to; loopback and private stand for those."},
	}
}

// Pins are those options of a mount that hold it to one state of its source. See [goosefs/ufs.Pinner].
func Pins(uri string, given map[string]string) map[string]string {
	switch k, _ := kindOf(uri); {
	case k.Name == KindHub:
		return hf.Pins(given)
	case k.Name == KindWeb && given[web.FileOption] != "":
		return map[string]string{web.FileOption: given[web.FileOption]}
	}
	return nil
}

// kindOf finds the kind of a URI.
func kindOf(uri string) (Kind, bool) {
	scheme, _, found := strings.Cut(uri, "://")
	if ufs.IsHubBucket(uri) {
		scheme = "s3"
	}
	for _, k := range Kinds() {
		if found && strings.Contains(" "+k.URIs, " "+strings.ToLower(scheme)+"://") {
			return k, true
		}
	}
	return Kind{}, false
}

// Check judges the options that a user gives to a mount. One that is nearly the name of another is refused, with that name.
// unused are those that have no effect on this kind.
func Check(uri string, given map[string]string) (unused []string, err error) {
	k, known := kindOf(uri)
	if !known || k.Options == nil {
		return nil, nil
	}
	given = own(k.Name, given)
	maps.DeleteFunc(given, func(name, _ string) bool { return ofOneBucket(name) })
	if _, unused, err = k.Options.Read(given); err != nil {
		err = &fs.PathError{Op: "mount", Path: web.Mask(uri), Err: err}
	}
	return unused, err
}

func ofOneBucket(option string) bool { return strings.HasPrefix(option, "fs.s3a.bucket.") }

// asStored gives the options of a mount of a known kind, without those about security that cannot be followed. [Check] refuses them when
// a mount is made or updated. But earlier versions ignored them, and what those mounted goes on working, with a warning.
func asStored(uri string, given map[string]string, log *slog.Logger) map[string]string {
	k, _ := kindOf(uri)
	given = own(k.Name, given)
	maps.DeleteFunc(given, func(name, value string) bool {
		err := k.Options.Judge(name, value)
		if err == nil || ofOneBucket(name) {
			return false
		}
		if log != nil {
			log.Warn("an option about security has no effect", "ufs", web.Mask(uri), "err", err)
		}
		return true
	})
	return given
}

// own leaves out what only other kinds know: a cluster may have options for all its mounts.
func own(kind string, given map[string]string) map[string]string {
	given = maps.Clone(given)
	maps.DeleteFunc(given, func(name, _ string) bool {
		mine, others := false, false
		for _, k := range Kinds() {
			_, found := k.Options.Find(name)
			mine, others = mine || found && k.Name == kind, others || found && k.Name != kind
		}
		return others && !mine
	})
	return given
}

// Help names the options of all kinds, for the help of a command.
func Help() string {
	var text strings.Builder
	for _, k := range Kinds() {
		if len(k.Options) == 0 {
			continue
		}
		fmt.Fprintf(&text, "Options of %s:\n", k.URIs)
		for _, o := range k.Options {
			if !o.Unused && !o.Refused {
				fmt.Fprintf(&text, "   %s: %s\n", o.Name, o.Meaning)
			}
		}
		text.WriteString("\n")
	}
	return text.String() + "Other names of these options, and their defaults: docs/guides/sources.md"
}

// Bucket returns the bucket that a URI names, and what the keys of the mount begin with. ok is false for other kinds.
func Bucket(uri string) (bucket, prefix string, ok bool) {
	switch scheme, _, _ := strings.Cut(uri, "://"); strings.ToLower(scheme) {
	case "s3", "s3a", "cosn", "cos", "oss", "gs", "gcs":
		_, bucket, prefix, err := object.ParseURI(uri)
		if prefix != "" {
			prefix += "/"
		}
		return bucket, prefix, err == nil
	}
	return "", "", false
}

// OpenQueue opens the queue of notifications that the options of a mount name, without connecting. It returns nil if they name none.
func OpenQueue(uri string, options map[string]string, log *slog.Logger) (ufs.EventQueue, error) {
	if options[s3.QueueOption] == "" {
		return nil, nil
	}
	if k, _ := kindOf(uri); k.Name != KindS3 {
		return nil, nil
	}
	return s3.OpenQueue(uri, asStored(uri, options, log), log)
}
