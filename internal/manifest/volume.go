package manifest

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/ufs"
)

// A BucketVolume is what a PersistentVolume asks for that names a bucket, as users of Mountpoint and gcsfuse write it.
//
// The operator makes a Dataset and a runtime for such a volume in its own namespace, and the driver shows that dataset to the pods that a
// [VolumeGrant] names.
type BucketVolume struct {
	// Dataset is the name of the Dataset and its runtime. It changes with everything that selects other data. See also [BucketVolume.Names].
	Dataset string
	Source  string // a URI

	Options    map[string]string // of the source
	Properties map[string]string // of all processes
	Fuse       []string          // options of the mounts, without ro and rw
	ReadOnly   bool

	CacheFolder      string // on the nodes; empty: the default
	CacheSize        int64  // of each worker, in bytes; 0: the default
	Masters, Workers int    // 0: the default
	Account          string // the service account of masters and workers

	Ignored []string // options and attributes without an effect

	prefix, endpoint string
	modes            uint64 // the bits of file-mode and dir-mode
}

// VolumeBucket returns the bucket that the attributes of a volume name, or "".
func VolumeBucket(attributes map[string]string) string {
	return strings.TrimSpace(cmp.Or(attributes["bucketName"], attributes["bucket"]))
}

// ParseBucketVolume reads the handle, the attributes and the mount options of a volume.
func ParseBucketVolume(handle string, attributes map[string]string, options []string) (BucketVolume, error) {
	v := BucketVolume{Source: VolumeBucket(attributes), Options: map[string]string{}, Properties: map[string]string{}}
	if !strings.Contains(v.Source, "://") {
		v.Source = "s3://" + v.Source
	}
	uri, err := url.Parse(v.Source)
	switch {
	case err != nil || uri.Host == "":
		return v, fmt.Errorf("bucketName is not the name or the URI of a bucket: write e.g. lake, or s3://lake/prefix")
	case slices.Contains([]string{"file", "local", "pvc", "dataset"}, uri.Scheme):
		return v, fmt.Errorf("bucketName: %s:// is no bucket: write a Dataset for it", uri.Scheme)
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		switch {
		case name == "bucketName", name == "bucket", strings.Contains(name, ".k8s.io/"), strings.Contains(name, ".kubernetes.io/"):
		case name == "mountOptions":
			options = append(slices.Clip(options), attributes[name])
		case name == "serviceAccountName":
			v.Account = attributes[name]
		case slices.Contains([]string{"dataset", "namespace", "path", "snapshot", "reference"}, name):
			return v, fmt.Errorf("a volume with a bucket cannot have the attribute %s: name a folder in the URI, as in s3://lake/prefix", name)
		default:
			v.Ignored = append(v.Ignored, name)
		}
	}
	for _, o := range splitOptions(options) {
		if err := v.set(o.name, o.value); err != nil {
			return v, fmt.Errorf("mount option %s: %w", o.name, err)
		}
	}
	if v.modes != 0 {
		v.Fuse = append(v.Fuse, fmt.Sprintf("umask=%03o", 0o777&^v.modes))
	}
	_, v.Source, _ = strings.Cut(v.Source, "://")
	v.Source = uri.Scheme + "://" + strings.TrimRight(v.Source, "/") + "/"
	if prefix := strings.Trim(v.prefix, "/"); prefix != "" {
		v.Source += (&url.URL{Path: prefix}).EscapedPath() + "/"
	}
	v.Dataset = datasetName(handle, v.Source, v.endpoint)
	return v, nil
}

// mostRuntimes is how many sets of mount options can be in use at once for the same data.
const mostRuntimes = 8

// Names returns the names that the runtimes for this data can have. The first is Dataset. The others are for options that the mounts of a
// running one cannot take.
func (v *BucketVolume) Names() []string {
	names := []string{v.Dataset}
	for n := 1; n < mostRuntimes; n++ {
		names = append(names, fmt.Sprintf("%s-%d", v.Dataset, n))
	}
	return names
}

// MountSum returns a hash of the options that a mount keeps from its start.
func (v *BucketVolume) MountSum() string {
	properties := maps.Clone(v.Properties)
	maps.DeleteFunc(properties, func(name, _ string) bool {
		return strings.HasPrefix(name, "goosefs.master.") || strings.HasPrefix(name, "goosefs.worker.")
	})
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %t", v.Fuse, properties, v.ReadOnly))
	return fmt.Sprintf("%x", sum[:8])
}

// datasetName begins with a letter and has at most 42 characters. The name of a runtime may have 45.
func datasetName(handle, source, endpoint string) string {
	const longest = 24
	readable := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(handle), "-")
	readable = strings.Trim("bucket-"+strings.Trim(readable[:min(len(readable), longest)], "-"), "-")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", handle, source, endpoint))
	return fmt.Sprintf("%s-%x", readable, sum[:5])
}

func (v *BucketVolume) scheme() string { return ufs.SchemeOf(v.Source) }

type option struct{ name, value string }

// splitOptions accepts "name=value", Mountpoint's "name value" and "--name", gcsfuse's "section:name:value", and lists with commas. The value
// of a full name, which has a dot, may contain commas.
func splitOptions(lists []string) (all []option) {
	form := regexp.MustCompile(`(?s)^-*([a-z-]+:[a-z-]+|[^\s=:]*)\s*[=:]?\s*(.*)$`)
	for _, list := range lists {
		words := []string{list}
		if !strings.Contains(form.FindStringSubmatch(strings.TrimSpace(list))[1], ".") {
			words = strings.Split(list, ",")
		}
		for _, word := range words {
			m := form.FindStringSubmatch(strings.TrimSpace(word))
			switch name, value := m[1], m[2]; {
			case name == "o":
				all = append(all, splitOptions([]string{value})...)
			case name+value != "":
				all = append(all, option{name, value})
			}
		}
	}
	return all
}

// ownName returns the name that goosefs mount has for an option of Mountpoint or gcsfuse.
func ownName(name string) string {
	switch name {
	case "endpoint-url", "custom-endpoint":
		return "endpoint"
	case "anonymous-access":
		return "no_sign_request"
	case "only-dir":
		return "prefix"
	case "read-only":
		return "ro"
	case "metadata-cache:ttl-secs":
		return "metadata_ttl"
	case "file-cache:max-size-mb":
		return "max_cache_size"
	}
	if strings.Contains(name, ".") {
		return name
	}
	return strings.ReplaceAll(name, "-", "_")
}

const (
	// alwaysSo are options that ask for what every volume does.
	alwaysSo = "rw allow_other allow_root allow_delete allow_overwrite incremental_upload implicit_dirs nosuid nodev noatime"
	// tuning are options of Mountpoint and gcsfuse that change neither the data nor who may use it.
	tuning = "debug debug_crt debug_fuse log_metrics log_severity no_log max_threads part_size read_part_size write_part_size " +
		"maximum_throughput_gbps negative_metadata_ttl user_agent_prefix stat_cache_ttl type_cache_ttl stat_cache_capacity " +
		"kernel_list_cache_ttl_secs rename_dir_limit max_conns_per_host"
	fuseFlags = "noexec exec acl xattr user_xattr direct_io no_open no_passthrough"

	leastCache = 64 << 20
)

func among(list, name string) bool { return slices.Contains(strings.Fields(list), name) }

// set applies one mount option.
func (v *BucketVolume) set(written, value string) (err error) {
	name := ownName(written)
	if name == "endpoint" || name == ufs.ShortOptions()["endpoint"][v.scheme()] || name == "fs.s3a.endpoint" {
		v.endpoint = value
	}
	if (name == "no_sign_request" || name == "force_path_style" || name == "ro") && value == "true" {
		value = ""
	}
	if name == "no_sign_request" && v.scheme() == "gs" && value == "" {
		name, value = "fs.gs.auth.type", "UNAUTHENTICATED"
	}
	if options, short, err := ufs.ExpandShortOptions(v.Source, name, value); short {
		maps.Copy(v.Options, options)
		return err
	}
	switch {
	case among(alwaysSo, name):
	case among(tuning, name), strings.Contains(name, ":"):
		v.Ignored = append(v.Ignored, written)
	case value != "" && (name == "ro" || name == "write_through" || among(fuseFlags, name)):
		return errors.New("takes no value")
	case name == "ro":
		v.ReadOnly = true
	case name == "write_through":
		v.Properties["goosefs.user.file.writetype.default"] = "CACHE_THROUGH"
	case among(fuseFlags, name):
		v.Fuse = append(v.Fuse, name)
	case name == "prefix":
		v.prefix = value
	case name == "uid", name == "gid":
		if _, err := strconv.ParseUint(value, 10, 31); err != nil {
			return errors.New("write a number, such as 1000")
		}
		v.Fuse = append(v.Fuse, name+"="+value)
	case name == "umask", name == "file_mode", name == "dir_mode":
		return v.setMode(name, value)
	case name == "cache":
		if v.CacheFolder = value; !path.IsAbs(value) {
			return errors.New("write a folder of the nodes, such as /mnt/disk1")
		}
	case name == "max_cache_size" && value == "-1": // gcsfuse's "no limit"
		v.Ignored = append(v.Ignored, written)
	case name == "max_cache_size":
		return v.setSize(value + "MB")
	case name == "size":
		return v.setSize(value)
	case name == "refresh", name == "metadata_ttl":
		return v.setRefresh(value)
	case name == "masters":
		if v.Masters, err = strconv.Atoi(value); err != nil || v.Masters < 1 || v.Masters%2 == 0 {
			return errors.New("write an odd number, such as 3")
		}
	case name == "workers":
		if v.Workers, err = strconv.Atoi(value); err != nil || v.Workers < 1 {
			return errors.New("write a number from 1")
		}
	case name == "requester_pays" && v.scheme() == "s3":
		v.Options[optionOfS3(name)] = "true"
	case name == "sse" && value == "aws:kms" && v.scheme() == "s3":
		v.Options[optionOfS3(name)] = "SSE-KMS"
	case optionOfS3(name) != "" && v.scheme() == "s3":
		v.Options[optionOfS3(name)] = value
	case !strings.Contains(name, "."):
		return errors.New("there is no such option; the manual's page on Kubernetes lists them")
	case conf.IsSecret(name):
		return errors.New("everybody who may read the volume would see this: put it into the Secret of nodePublishSecretRef")
	case strings.HasPrefix(name, "goosefs.") && !strings.HasPrefix(name, "goosefs.underfs."):
		v.Properties[name] = value
	default:
		v.Options[name] = value
	}
	return nil
}

// optionOfS3 returns the source's option for one of Mountpoint, or "".
func optionOfS3(name string) string {
	return map[string]string{
		"requester_pays": "goosefs.underfs.s3.requester.pays.enabled", "storage_class": "goosefs.underfs.s3.storage.class",
		"sse": "goosefs.underfs.s3.encryption", "sse_kms_key_id": "goosefs.underfs.s3.encryption.key",
	}[name]
}

// setMode turns modes into a umask. A mount has one for files and directories, so they get the rights of both.
func (v *BucketVolume) setMode(name, value string) error {
	bits, err := strconv.ParseUint(value, 8, 9)
	switch {
	case err != nil:
		return errors.New("write an octal number up to 777")
	case name == "umask":
		v.Fuse = append(v.Fuse, "umask="+value)
	default:
		v.modes |= bits | bits&0o444>>2 // who may read a file must be able to enter its directory
	}
	return nil
}

func (v *BucketVolume) setSize(value string) (err error) {
	if v.CacheSize, err = conf.ParseSize(value); err == nil && v.CacheSize < leastCache {
		err = fmt.Errorf("%s is too small: write at least %s, with a unit", value, conf.FormatSize(leastCache))
	}
	return err
}

// setRefresh takes a duration, or seconds as Mountpoint and gcsfuse do.
func (v *BucketVolume) setRefresh(value string) error {
	const property = "goosefs.user.file.metadata.sync.interval"
	switch _, err := strconv.Atoi(value); {
	case value == "never", value == "indefinite", value == "-1":
		v.Properties[property] = "-1"
		return nil
	case value == "minimal":
		value = "1s"
	case err == nil:
		value += "s"
	}
	interval, err := time.ParseDuration(value)
	if err != nil || interval < 0 {
		return errors.New("write a time such as 10s or 1h, or never")
	}
	if interval < 5*time.Second { // the masters check only when asked, so the kernel must ask
		interval /= 2
		v.Properties["goosefs.fuse.entry.timeout"] = fmt.Sprintf("%dms", interval.Milliseconds())
		v.Properties["goosefs.fuse.attribute.timeout"] = fmt.Sprintf("%dms", interval.Milliseconds())
	}
	v.Properties[property] = fmt.Sprintf("%dms", interval.Milliseconds())
	return nil
}

// Credentials translates the entries of a volume's Secret to options of its source. A key with a dot is the name of an option. unused are
// the keys that mean nothing here.
func (v *BucketVolume) Credentials(secret map[string][]byte) (options map[string][]byte, unused []string, err error) {
	options = map[string][]byte{}
	for _, key := range slices.Sorted(maps.Keys(secret)) {
		switch name := v.optionOf(key, secret["key_id"] != nil); {
		case name == "":
			unused = append(unused, key)
		case v.Options[name] == "": // a mount option wins
			options[name] = secret[key]
		}
	}
	if len(unused) == len(secret) {
		return nil, nil, fmt.Errorf("it has no known key: write key_id and access_key, or the names of the source's options")
	}
	return options, unused, nil
}

// optionOf returns the option for a key of a Secret, or "". Case, dashes and underscores make no difference.
func (v *BucketVolume) optionOf(key string, ofMountpoint bool) string {
	if strings.Contains(key, ".") {
		return key
	}
	names := map[string][3]string{ // of the key's id, its secret and its token
		"s3":   {"aws.accessKeyId", "aws.secretKey", "aws.sessionToken"},
		"cosn": {"fs.cosn.userinfo.secretId", "fs.cosn.userinfo.secretKey", "fs.cosn.userinfo.sessionToken"},
		"oss":  {"fs.oss.accessKeyId", "fs.oss.accessKeySecret", "fs.oss.securityToken"},
		"gs":   {"fs.gcs.accessKeyId", "fs.gcs.secretAccessKey"},
	}[v.scheme()]
	if key == "access_key" && ofMountpoint { // its name for the secret is that of other programs for the id
		return names[1]
	}
	switch strings.TrimPrefix(strings.NewReplacer("_", "", "-", "").Replace(strings.ToLower(key)), "aws") {
	case "keyid", "accesskeyid", "accesskey", "secretid":
		return names[0]
	case "secretaccesskey", "secretkey", "accesskeysecret":
		return names[1]
	case "sessiontoken":
		return names[2]
	case "endpoint", "endpointurl", "endpointurls3":
		return ufs.ShortOptions()["endpoint"][v.scheme()]
	case "region", "defaultregion":
		return ufs.ShortOptions()["region"][v.scheme()]
	}
	return ""
}

// A VolumeGrant is the operator's permission for the driver of one node to show a dataset to some pods, as their volume.
//
// The driver cannot decide that: only the operator knows whether the volume was refused, which keys it has, and whether its latest edit is
// in force. A grant is an annotation of the driver's pod, which the kubelet writes to a file. So the driver needs no access to Kubernetes.
type VolumeGrant struct {
	Dataset string
	Pods    []string // their UIDs
}

// VolumeGrantPrefix begins the names of the annotations.
const VolumeGrantPrefix = "volume.goosefs.io/"

// VolumeGrantKey returns the name of the annotation for a PersistentVolume.
func VolumeGrantKey(volume string) string {
	sum := sha256.Sum256([]byte(volume))
	return fmt.Sprintf("%s%x", VolumeGrantPrefix, sum[:16])
}

// String returns the value of the annotation. It is empty for a grant that allows nothing.
func (g VolumeGrant) String() string {
	if g.Dataset == "" || len(g.Pods) == 0 {
		return ""
	}
	return g.Dataset + " " + strings.Join(slices.Sorted(slices.Values(g.Pods)), " ")
}

// VolumeGranted returns the dataset that a pod may have as a PersistentVolume, or "". annotations is the kubelet's file.
func VolumeGranted(annotations, volume, pod string) string {
	for line := range strings.Lines(annotations) {
		if quoted, found := strings.CutPrefix(strings.TrimSpace(line), VolumeGrantKey(volume)+"="); found {
			value, _ := strconv.Unquote(quoted)
			if words := strings.Fields(value); len(words) > 1 && slices.Contains(words[1:], pod) {
				return words[0]
			}
		}
	}
	return ""
}
