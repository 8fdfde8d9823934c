package roles

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/mount"
)

// The variables by which goosefs fs, as the program of goosefs run, finds the job's cluster. GOOSEFS_CONF_DIR would also reconfigure the
// program's other clients and mounts.
const (
	runFolderVariable = "GOOSEFS_RUN_FOLDER" // the folder of the job's cache on this host
	runConfVariable   = "GOOSEFS_RUN_CONF"   // [clusterVariables] when the program started
)

// folderVariable names the folder of a run's cache for its program. The mount of another cluster hides the folder of an outer run.
func folderVariable(r mount.Request, folder string) string {
	if _, _, inCluster := r.Cluster(); inCluster {
		folder = ""
	}
	return runFolderVariable + "=" + folder
}

// clusterVariables returns the values of the variables that choose a cluster.
func clusterVariables() string {
	var values []string
	for _, name := range []string{"GOOSEFS_CONFIG_FILE", "GOOSEFS_CONF_DIR", "GOOSEFS_HOME", "GOOSEFS_MASTERS", "GOOSEFS_MASTER_HOSTNAME"} {
		values = append(values, os.Getenv(name))
	}
	return strings.Join(values, ":")
}

// RunFolder returns the folder of the goosefs run that this process belongs to. It is empty if there is none, or if the program has chosen
// another cluster, by flags or by changing the variables.
func (e Env) RunFolder() string {
	folder := os.Getenv(runFolderVariable)
	if folder == "" || os.Getenv(runConfVariable) != clusterVariables() {
		return ""
	}
	noFile := map[string]string{"GOOSEFS_CONFIG_FILE": os.DevNull}
	flags, _, err := conf.Load(conf.Input{Args: e.Properties, Env: func(name string) string { return noFile[name] }, Role: conf.RoleUser})
	if err != nil || flags.NamesCluster() || flags.File() != os.DevNull || flags.Set("goosefs.master.rpc.port") {
		return "" // the command reports an error
	}
	return folder
}

// withJobRemedy replaces the remedy for parked changes, which assumes a cluster that still runs.
func withJobRemedy(err error) error {
	var stuck *client.StuckError
	if !errors.As(err, &stuck) || stuck.Left.Total().Parked == 0 {
		return err
	}
	left := stuck.Left.Total()
	reason, _, _ := strings.Cut(left.Reason, ": to choose one, run ")
	carryOut := "\n    goosefs fs resolve --keep goosefs /   # carries them out; the source's versions are lost"
	if slices.ContainsFunc(stuck.Left.Changes, client.LoggedChange.Lost) {
		carryOut = ""
	}
	return fmt.Errorf(`%d of %d pending changes are parked: %s
To decide them, repeat this goosefs run, for this source alone, with one of these programs after --:
    goosefs fs resolve                    # lists them%s
    goosefs fs resolve --keep store /     # drops them; the job's versions are lost`, left.Parked, left.Changes, reason, carryOut)
}
