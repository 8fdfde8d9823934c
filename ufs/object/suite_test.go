package object

import (
	"strings"
	"testing"
	"time"

	"goosefs/test/need"
	"goosefs/test/standin"
	"goosefs/test/ufstest"
)

// TestSuiteOfEachProfile runs the common suites against the stand-in of each profile. They run in real time, so the interval between
// writes is short, and a listing that lags never catches up.
func TestSuiteOfEachProfile(t *testing.T) {
	need.Long(t, "runs both suites for each profile")
	t.Parallel()
	const shorter = 200
	for _, profile := range Profiles() {
		rules := standin.Store(profile.Name)
		rules.WriteInterval /= shorter
		if profile.Listings != CurrentListings {
			rules.ListingLag = 24 * time.Hour
		}
		marker, cannot := "/", map[string]string{}
		if rules.NoMetadata {
			const why = "only workers of journal format 7 stage files, which needs metadata"
			cannot = map[string]string{"Publish": why, "Staged": why, "Adopt": why}
		}
		if rules.NoMarkers {
			marker = folderSuffix
		}
		open := func(t *testing.T) ufstest.Fixture {
			b := standin.New(rules)
			t.Cleanup(func() {
				if b.Uploads() != 0 || b.Throttled() != 0 {
					t.Errorf("%d uploads stay, and %d writes came too soon", b.Uploads(), b.Throttled())
				}
			})
			return ufstest.Fixture{
				Cannot: cannot,
				UFS:    mountStandIn(t, b, profile.Name, func(o *Options) { o.Prefix, o.WriteInterval = "a set", o.WriteInterval/shorter }), Modeless: true,
				Put:   func(_ testing.TB, name string, data []byte) { b.Put("a set/"+name, data) },
				Mkdir: func(_ testing.TB, name string) { b.Put("a set/"+name+marker, nil) },
				Remove: func(_ testing.TB, name string) {
					for _, key := range b.Keys() {
						if strings.HasPrefix(key+"/", "a set/"+name+"/") || key == "a set/"+name+marker {
							b.Delete(key)
						}
					}
				},
			}
		}
		t.Run(profile.Name, func(t *testing.T) {
			t.Parallel()
			ufstest.Run(t, open)
			ufstest.RunChanger(t, open)
		})
	}
}
