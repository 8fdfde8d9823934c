package roles

import (
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/master"
	"goosefs/roles/worker"
)

// An option that has a property has the same default whether nobody sets the property or the option is left zero.
func TestDefaultsAgree(t *testing.T) {
	defaults, log := conf.Defaults(), slog.New(slog.DiscardHandler)
	m, err := master.FromConf(defaults, "", log)
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.FromConf(defaults, log)
	if err != nil {
		t.Fatal(err)
	}
	c, err := clientConfig(defaults, log)
	if err != nil {
		t.Fatal(err)
	}
	f, _, err := mountOptions(defaults, log, "", nil).WithDefaults()
	if err != nil {
		t.Fatal(err)
	}
	zero, _, err := fuse.Options{OnlyServes: true}.WithDefaults()
	if err != nil {
		t.Fatal(err)
	}
	for name, each := range map[string]struct {
		configured, zero any
		differ           string // the fields of which zero is a value of its own, or which have no default
	}{
		"master": {m.WithDefaults(), master.Options{}.WithDefaults(),
			"Permissions Name Masters JournalDir MetaDir RootOptions UFSOptions OutageWait ReadThroughRate SyncInterval FollowInterval BackupDir DailyBackup BackupsRetained Auth Supergroup WebPort Network Conf"},
		"worker": {w.WithDefaults(), worker.Options{}.WithDefaults(), "Permissions Host Port Node Masters Socket Cache Auth Login Supergroup WithoutLeader Network Conf"},
		"client": {c.WithDefaults(), client.Config{}.WithDefaults(), "Masters Source Network Host Node Login ConnectTimeout SlowFactor DurableCopies"},
		"fuse":   {f, zero, "AllowOther UID GID Prefetch Space WithoutLeader"},
	} {
		configured, zero := reflect.ValueOf(each.configured), reflect.ValueOf(each.zero)
		for i := range configured.NumField() {
			field := configured.Type().Field(i)
			if !field.IsExported() || field.Type.Kind() == reflect.Func || field.Name == "Log" || slices.Contains(strings.Fields(each.differ), field.Name) {
				continue
			}
			if a, b := configured.Field(i).Interface(), zero.Field(i).Interface(); !reflect.DeepEqual(a, b) {
				t.Errorf("%s: %s is %v by its property, and %v if it is zero", name, field.Name, a, b)
			}
		}
	}
}
