package manifest

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/ufs"
)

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
