package run

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// launcher is a row of the table.
type launcher struct {
	name    string
	started func(*variables) bool // reports whether it has started the task
	read    func(*variables) Placement
}

// table lists the launchers that goosefs knows. A task inherits the variables of all launchers above it, so the innermost come first.
// docs/guides/jobs.md has the same rows.
func table() []launcher {
	all := func(names ...string) func(*variables) bool {
		return func(v *variables) bool { return v.has(names...) }
	}
	return []launcher{
		{"torchrun", all("TORCHELASTIC_RUN_ID", "RANK", "WORLD_SIZE", "MASTER_ADDR"), fromTorchrun},
		{"DeepSpeed", all("CROSS_RANK", "CROSS_SIZE", "MASTER_ADDR"), fromDeepSpeed},
		{"Open MPI", all("OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE"), fromOpenMPI},
		{"MPICH", all("MPI_LOCALNRANKS"), fromMPICH},
		{"Slurm", func(v *variables) bool { return slurmStep(v) != "" }, fromSlurm},
		{"PyTorchJob", all("PET_NNODES"), fromPyTorchJob},
		{"JAXJob", all("COORDINATOR_ADDRESS", "NUM_PROCESSES", "PROCESS_ID"), fromJAXJob},
		{"TFJob", all("TF_CONFIG"), fromTFJob},
		{"PyTorch", all("RANK", "WORLD_SIZE", "MASTER_ADDR"), fromTorchrun}, // scripts for srun set these, too
	}
}

func fromTorchrun(v *variables) Placement {
	first, id := v.text("MASTER_ADDR"), v.text("TORCHELASTIC_RUN_ID")
	perHost, rank := v.number("LOCAL_WORLD_SIZE", 1, 1), v.number("RANK", 0, 0)
	return Placement{
		Job: strings.TrimSpace(id + " " + first + ":" + v.text("MASTER_PORT")), First: first, Rank: strconv.Itoa(rank),
		Size: v.number("GROUP_WORLD_SIZE", 1, v.number("WORLD_SIZE", 1, 1)/perHost), Slot: v.number("GROUP_RANK", 0, rank/perHost),
		FailFast: id != "",
	}
}

func fromDeepSpeed(v *variables) Placement {
	first := v.text("MASTER_ADDR")
	return Placement{
		Job: first + ":" + v.text("MASTER_PORT"), First: first, Rank: v.text("RANK"),
		Size: v.number("CROSS_SIZE", 1, 1), Slot: v.number("CROSS_RANK", 0, 0), FailFast: true,
	}
}

// fromOpenMPI counts ranks, since version 5 numbers no hosts. Slurm's step is of no use: it lacks the host of mpirun.
func fromOpenMPI(v *variables) Placement {
	p := Placement{
		Rank: v.text("OMPI_COMM_WORLD_RANK"), Size: v.number("OMPI_COMM_WORLD_SIZE", 1, 1), Slot: v.number("OMPI_COMM_WORLD_RANK", 0, 0),
		ByRank: true, Optional: true, FailFast: true,
	}
	// The namespace of version 4 has only 16 bits that vary. mpirun's address tells such jobs apart.
	id := v.text("PMIX_NAMESPACE", "OMPI_MCA_ess_base_jobid")
	if p.Job = strings.Join(strings.Fields(slurmJob(v)+" "+id+" "+v.text("OMPI_MCA_orte_hnp_uri")), " "); p.Job == "" {
		p.Apart = "Open MPI does not name the job in PMIX_NAMESPACE"
	}
	if v.number("OMPI_COMM_WORLD_LOCAL_SIZE", 1, 1) == p.Size {
		p = p.OnOneHost()
	}
	return p
}

// fromMPICH relies on Slurm, which runs a proxy of Hydra on each host that has ranks. Hydra itself names neither the job nor its hosts.
func fromMPICH(v *variables) Placement {
	p := Placement{Size: 2, Apart: "outside of Slurm, MPICH does not name the job and its hosts"}
	switch local := v.number("MPI_LOCALNRANKS", 1, 1); {
	case slurmStep(v) != "":
		p = fromSlurm(v)
	case local == v.number("PMI_SIZE", 1, 0):
		p = Alone()
	}
	if p.Job == "" {
		p.Job = slurmJob(v)
	}
	p.Rank, p.FailFast = v.text("PMI_RANK", "PMI_ID"), true
	return p
}

// slurmJob returns the id of the allocation; "" outside of one.
func slurmJob(v *variables) string {
	id := v.text("SLURM_JOB_ID", "SLURM_JOBID")
	if cluster := v.text("SLURM_CLUSTER_NAME"); cluster != "" && id != "" {
		return cluster + "/" + id
	}
	return id
}

// slurmStep returns the step that srun has started. A batch script has none, and the shell of salloc has a reserved number.
func slurmStep(v *variables) string {
	const firstReserved = 0xfffffff0
	step := v.text("SLURM_STEP_ID", "SLURM_STEPID")
	if n, err := strconv.ParseUint(step, 10, 32); err != nil || n >= firstReserved {
		return ""
	}
	return step
}

func fromSlurm(v *variables) Placement {
	name, list := v.find("SLURM_STEP_NODELIST", "SLURM_JOB_NODELIST", "SLURM_NODELIST")
	hosts, err := expandHostList(list)
	if v.fail(name, err); err != nil {
		return Placement{}
	}
	kills := v.text("SLURM_KILL_BAD_EXIT")
	return Placement{
		Job: slurmJob(v) + "." + slurmStep(v), Hosts: hosts, First: hosts[0], Rank: v.text("SLURM_LOCALID"),
		Size: len(hosts), Slot: v.number("SLURM_NODEID", 0, 0), Unique: true, FailFast: kills != "" && kills != "0",
	}
}

// fromPyTorchJob is for a pod of Kubeflow's PyTorchJob or TrainJob that has not started torchrun yet. Its WORLD_SIZE counts processes.
func fromPyTorchJob(v *variables) Placement {
	first := v.text("PET_MASTER_ADDR", "MASTER_ADDR")
	least, most, elastic := strings.Cut(v.text("PET_NNODES"), ":")
	switch {
	case least == "1" && (!elastic || most == "1"):
		return Alone()
	case elastic && least != most || first == "" || !v.has("PET_NODE_RANK"):
		return Placement{Size: 2, Apart: "the pods of an elastic PyTorchJob have no numbers until torchrun has started"}
	}
	size, err := strconv.Atoi(least)
	v.fail("PET_NNODES", err)
	return pod(first+":"+v.text("PET_MASTER_PORT", "MASTER_PORT"), first, size, v.number("PET_NODE_RANK", 0, 0))
}

func fromJAXJob(v *variables) Placement {
	address := v.text("COORDINATOR_ADDRESS")
	first, _, _ := strings.Cut(address, ":")
	return pod(address+":"+v.text("COORDINATOR_PORT"), first, v.number("NUM_PROCESSES", 1, 1), v.number("PROCESS_ID", 0, 0))
}

// fromTFJob counts the chief and the workers. Parameter servers and evaluators often run another command.
func fromTFJob(v *variables) Placement {
	var config struct {
		Cluster map[string][]string
		Task    struct {
			Type  string
			Index int
		}
	}
	var members []string
	slot := -1
	if json.Unmarshal([]byte(v.text("TF_CONFIG")), &config) == nil {
		for _, kind := range []string{"chief", "master", "worker"} {
			if of := config.Cluster[kind]; kind == config.Task.Type && 0 <= config.Task.Index && config.Task.Index < len(of) {
				slot = len(members) + config.Task.Index
			}
			members = slices.Concat(members, config.Cluster[kind])
		}
	}
	if slot < 0 {
		return Placement{Size: 2, Apart: "TF_CONFIG does not list this task as the chief or a worker"}
	}
	first, _, _ := strings.Cut(members[0], ":")
	return pod(members[0], first, len(members), slot)
}

// pod is the placement of a pod of Kubeflow.
func pod(job, first string, size, slot int) Placement {
	return Placement{Job: job, First: first, Size: size, Slot: slot, Optional: true, FailFast: true}
}
