package roles

import (
	"fmt"
	"path/filepath"
	"time"

	"goosefs/internal/conf"
	"goosefs/roles/master/offline"

	"github.com/urfave/cli/v2"
)

func (e Env) readJournalCommand() *cli.Command {
	return &cli.Command{
		Name: "readJournal", Usage: "write the commands of this host's journal as text",
		UsageText: "goosefs readJournal [-start N] [-end N] [-inputDir DIR] [-outputDir DIR]",
		Description: "The master may run. Each line of edits.txt is a command as JSON; values of secret options are hidden. A command that a new\n" +
			"leader replaced is left out. Of a damaged journal it writes what precedes the damage, and fails.\n\n" +
			"Examples:\n  goosefs readJournal\n  goosefs readJournal -start 1000 -outputDir /tmp",
		Flags: []cli.Flag{
			&cli.Uint64Flag{Name: "start", Usage: "the first index"},
			&cli.Uint64Flag{Name: "end", Usage: "the index after the last entry; 0 for no limit"},
			&cli.StringFlag{Name: "inputDir", Usage: "the journal; goosefs.master.journal.folder by default"},
			&cli.StringFlag{Name: "outputDir", Usage: "where to write", Value: "."},
			&cli.StringFlag{Name: "master", Usage: "has no effect: there is one kind of journal"},
		},
		Action: func(c *cli.Context) error {
			if err := noArguments(c); err != nil {
				return err
			}
			cfg, err := e.load(conf.RoleMaster, c.App.ErrWriter)
			if err != nil {
				return exit(err)
			}
			journal := c.String("inputDir")
			if journal == "" {
				journal = cfg.String("goosefs.master.journal.folder")
			}
			out, err := filepath.Abs(filepath.Join(c.String("outputDir"), fmt.Sprintf("journal_dump-%d", time.Now().UnixMilli())))
			if err != nil {
				return exit(err)
			}
			fmt.Fprintf(c.App.Writer, "Dumping journal of type EMBEDDED to %s\n", out)
			n, err := offline.DumpJournal(journal, out, c.Uint64("start"), c.Uint64("end"))
			if err == nil {
				fmt.Fprintf(c.App.Writer, "%d commands\n", n)
			}
			return exit(err)
		},
	}
}
