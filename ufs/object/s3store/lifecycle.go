package s3store

import (
	"context"
	"encoding/xml"
	"net/http"

	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

// Expiries implements [store.Expirer]. The library does not know Google's rules, so it only makes the request.
func (s *Store) Expiries(ctx context.Context) ([]store.Expiry, error) {
	ctx, c := newCall(ctx)
	c.keepsBody = true
	_, err := s.core.GetBucketLifecycle(ctx, s.cfg.Bucket)
	if c.body != nil || c.status == http.StatusNotFound && minio.ToErrorResponse(err).Code != "NoSuchBucket" {
		return parseExpiries(c.body), nil
	}
	return nil, s.classify(c, err)
}

// parseExpiries reads lifecycle rules in S3's form and in Google's. What is neither has none.
func parseExpiries(body []byte) (all []store.Expiry) {
	var rules struct {
		Rule []struct {
			Status, Prefix string
			Filter         struct {
				Prefix string
				And    struct{ Prefix string }
			}
			NoncurrentVersionExpiration *struct{ NoncurrentDays int }

			Action    struct{ Delete *struct{} }
			Condition struct {
				IsLive                  bool
				DaysSinceNoncurrentTime int
				Prefixes                []string `xml:"MatchesPrefix>Prefix"`
			}
		}
	}
	_ = xml.Unmarshal(body, &rules) // the rules before a fault count
	for _, r := range rules.Rule {
		if e := r.NoncurrentVersionExpiration; e != nil && r.Status == "Enabled" {
			all = append(all, store.Expiry{Prefix: r.Prefix + r.Filter.Prefix + r.Filter.And.Prefix, Days: e.NoncurrentDays})
		}
		if r.Action.Delete == nil || r.Condition.IsLive {
			continue
		}
		if len(r.Condition.Prefixes) == 0 {
			r.Condition.Prefixes = []string{""}
		}
		for _, prefix := range r.Condition.Prefixes {
			all = append(all, store.Expiry{Prefix: prefix, Days: r.Condition.DaysSinceNoncurrentTime})
		}
	}
	return all
}
