package console

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/doctor"
)

type configuration struct {
	Masters, Workers []string // addresses
	Process          string   // the one that is shown
	Filter           string
	Answered         bool
	Set, Defaults    []property
}

type property struct {
	*clusterpb.ProcessProperty
	Meaning string
}

// Origin is the source in short: the name of a file or variable, the command line, or the default.
func (p property) Origin() string {
	kind, detail, found := strings.Cut(strings.TrimSuffix(p.Source, ")"), " (")
	if !found {
		return strings.ToLower(kind)
	}
	return path.Base(detail)
}

var errNoProcess = errors.New("no master or live worker of this cluster has that address")

// configuration shows what goosefs getConf --master --source does, of any master or worker. Every user may ask that.
func (c *Console) configuration(ctx context.Context, v *visit) (any, error) {
	page := configuration{Process: cmp.Or(v.query.Get("process"), v.quorum.Self), Filter: strings.TrimSpace(v.query.Get("filter"))}
	for _, m := range v.quorum.Masters {
		page.Masters = append(page.Masters, m.Address)
	}
	if v.quorum.Leader != "" {
		workers, _ := c.own.Workers(ctx) // without them there are the masters
		for _, w := range workers {
			if w.Live {
				page.Workers = append(page.Workers, doctor.AddressOf(w))
			}
		}
	}
	if !slices.Contains(slices.Concat(page.Masters, page.Workers, []string{v.quorum.Self}), page.Process) { // no visitor chooses whom a master calls
		return page, errNoProcess
	}
	p, err := c.own.Process(ctx, page.Process)
	page.Answered = err == nil
	meanings := make(map[string]string)
	for _, row := range conf.Table() {
		meanings[row.Name] = cmp.Or(row.Ignored, row.Meaning)
	}
	for _, x := range p.GetProperties() {
		switch row := (property{x, meanings[x.Name]}); {
		case !strings.Contains(strings.ToLower(x.Name+"="+x.Value), strings.ToLower(page.Filter)):
		case x.Source == "DEFAULT":
			page.Defaults = append(page.Defaults, row)
		default:
			page.Set = append(page.Set, row)
		}
	}
	return page, err
}
