package run

import (
	"os"
	"reflect"
	"strings"
	"testing"
)

// detect reads variables that are separated by spaces. Later ones win.
func detect(variables string) (Placement, error) {
	return DetectLauncher(func(name string) (value string) {
		for _, v := range strings.Fields(variables) {
			if rest, ok := strings.CutPrefix(v, name+"="); ok {
				value = rest
			}
		}
		return value
	})
}

const (
	batch = "SLURM_JOB_ID=7 SLURM_JOB_NODELIST=g[1-9] SLURM_NODEID=0 SLURM_LOCALID=0 "
	step  = batch + "SLURM_STEP_ID=1 SLURM_STEP_NODELIST=g[08-10],r[1,3]c[1-1] SLURM_NODEID=3 SLURM_LOCALID=2 "
	ranks = "RANK=5 WORLD_SIZE=8 LOCAL_WORLD_SIZE=4 MASTER_ADDR=m MASTER_PORT=1 "
	ompi  = "OMPI_COMM_WORLD_RANK=2 OMPI_COMM_WORLD_SIZE=4 OMPI_COMM_WORLD_LOCAL_SIZE=1 "
	hydra = "PMI_RANK=1 PMI_SIZE=4 MPI_LOCALNRANKS=2 "
	pods  = "PET_NNODES=3 PET_NODE_RANK=2 "
	tf    = `TF_CONFIG={"cluster":{"chief":["c:1"],"ps":["p:1"],"worker":["w0:1","w1:1"]},"task":`
)

func TestDetect(t *testing.T) {
	hosts := []string{"g08", "g09", "g10", "r1c1", "r3c1"}
	inStep := Placement{Launcher: "Slurm", Job: "Slurm 7.1", Size: 5, Slot: 3, Hosts: hosts, First: "g08", Rank: "2", Unique: true}
	killing := inStep
	killing.FailFast = true
	openMPI := Placement{Launcher: "Open MPI", Job: "Open MPI 7 n", Size: 4, Slot: 2, ByRank: true, Rank: "2", Optional: true, FailFast: true}
	inPod := Placement{Launcher: "PyTorchJob", Job: "PyTorchJob m:1", Size: 3, Slot: 2, First: "m", Optional: true, FailFast: true}
	for variables, want := range map[string]Placement{
		"":                                 Alone(),
		batch:                              {Job: "Slurm 7", Size: 1},
		batch + "SLURM_STEP_ID=4294967290": {Job: "Slurm 7", Size: 1},
		step:                               inStep,
		step + ranks:                       inStep,
		step + "PMI_RANK=3 PMI_SIZE=9":     inStep, // srun --mpi=pmi2
		step + "SLURM_KILL_BAD_EXIT=1":     killing,
		ranks:                              {Launcher: "PyTorch", Job: "PyTorch m:1", Size: 2, Slot: 1, First: "m", Rank: "5"},
		step + pods + ranks + "TORCHELASTIC_RUN_ID=x GROUP_RANK=2 GROUP_WORLD_SIZE=3": {
			Launcher: "torchrun", Job: "torchrun x m:1", Size: 3, Slot: 2, First: "m", Rank: "5", FailFast: true},
		"RANK=5 WORLD_SIZE=8 MASTER_ADDR=m MASTER_PORT=1 CROSS_RANK=1 CROSS_SIZE=2": {
			Launcher: "DeepSpeed", Job: "DeepSpeed m:1", Size: 2, Slot: 1, First: "m", Rank: "5", FailFast: true},
		batch + ompi + "PMIX_NAMESPACE=n": openMPI, // on the host of mpirun
		step + ompi + "PMIX_NAMESPACE=n":  openMPI,
		ompi + "PMIX_NAMESPACE=n OMPI_COMM_WORLD_LOCAL_SIZE=4": {
			Launcher: "Open MPI", Job: "Open MPI n", Size: 1, ByRank: true, Rank: "2", Optional: true, FailFast: true},
		step + hydra:                {Launcher: "MPICH", Job: "MPICH 7.1", Size: 5, Slot: 3, Hosts: hosts, First: "g08", Rank: "1", Unique: true, FailFast: true},
		hydra + "MPI_LOCALNRANKS=4": {Launcher: "MPICH", Job: "MPICH ", Size: 1, Rank: "1", FailFast: true},
		pods + "RANK=2 WORLD_SIZE=24 MASTER_ADDR=m MASTER_PORT=1": inPod,
		pods + "PET_MASTER_ADDR=m PET_MASTER_PORT=1":              inPod,
		"COORDINATOR_ADDRESS=w COORDINATOR_PORT=6 NUM_PROCESSES=2 PROCESS_ID=1": {
			Launcher: "JAXJob", Job: "JAXJob w:6", Size: 2, Slot: 1, First: "w", Optional: true, FailFast: true},
		tf + `{"type":"worker","index":1}}`: {Launcher: "TFJob", Job: "TFJob c:1", Size: 3, Slot: 2, First: "c", Optional: true, FailFast: true},
	} {
		if got, err := detect(variables); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %+v, %v\nwant %+v", variables, got, err, want)
		}
	}
}

func TestLaunchersThatSayTooLittle(t *testing.T) {
	for variables, says := range map[string]string{
		hydra:                           "outside of Slurm",
		batch + hydra:                   "outside of Slurm",
		ompi:                            "PMIX_NAMESPACE",
		"PET_NNODES=1:4":                "elastic",
		"PET_NNODES=2":                  "elastic",
		tf + `{"type":"ps","index":0}}`: "TF_CONFIG",
		"TF_CONFIG=nonsense":            "TF_CONFIG",
	} {
		if got, err := detect(variables); err != nil || got.Size != 1 || got.Slot != 0 || !strings.Contains(got.Apart, says) {
			t.Errorf("%s: got %+v, %v; want one host and %q", variables, got, err, says)
		}
	}
}

func TestWrongVariables(t *testing.T) {
	for variables, says := range map[string]string{
		step + "SLURM_STEP_NODELIST=g[1-":         "SLURM_STEP_NODELIST",
		step + "SLURM_STEP_NODELIST=g[3-1]":       "want a list of hosts",
		step + "SLURM_STEP_NODELIST=g[1-9999999]": "more than",
		ranks + "LOCAL_WORLD_SIZE=0":              "LOCAL_WORLD_SIZE",
		ranks + "RANK=8":                          "contradict",
		ompi + "OMPI_COMM_WORLD_SIZE=99999999":    "contradict",
		pods + "MASTER_ADDR=m PET_NNODES=many":    "PET_NNODES",
	} {
		if _, err := detect(variables); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got %v, want %q", variables, err, says)
		}
	}
}

func TestManualListsEachLauncher(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/jobs.md")
	if err != nil {
		t.Fatal(err)
	}
	rest := string(page)
	for _, l := range table() {
		var found bool
		if _, rest, found = strings.Cut(rest, "\n| "+l.name); !found {
			t.Fatalf("jobs.md has no row for %s in its place", l.name)
		}
	}
}
