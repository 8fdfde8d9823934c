package roles

import (
	"log/slog"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
)

// logSettings says what a process has understood of its flags and files, before it uses any of it.
func logSettings(role conf.Role, c *conf.Conf, log *slog.Logger) {
	if c.String(socketsProperty) != "" { // goosefs mount has chosen these settings, not a user
		return
	}
	facts := []any{"role", string(role), "masters", strings.Join(c.MasterAddresses(), ",")}
	switch role {
	case conf.RoleMaster:
		facts = append(facts, "hostname", c.String(masterHostname), "peers", strings.Join(c.JournalAddresses(), ","),
			"journal", c.String("goosefs.master.journal.folder"), "metastore", c.String("goosefs.master.metastore.dir"))
	case conf.RoleWorker:
		facts = append(facts, "dir", c.String("goosefs.worker.data.folder"))
	}
	if c.File() != "" {
		facts = append(facts, "config", c.File())
	}
	log.Info("starting", facts...)
	if role != conf.RoleWorker {
		return
	}
	tiers, _ := c.Tiers() // conf has checked them
	for level, t := range tiers {
		for _, d := range t.Dirs {
			log.Info("cache folder", "tier", level, "medium", d.Medium, "path", d.Path, "quota", conf.FormatSize(d.Quota), slog.Group("watermark", "high", t.High, "low", t.Low))
		}
	}
	go func() { // a disk may hang
		for _, f := range hostcheck.OversizedQuotas(c) {
			log.Warn(f.Problem, "remedy", f.Remedy)
		}
	}()
}
