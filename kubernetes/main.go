// Goosefs-operator runs GooseFS clusters in Kubernetes, as Datasets and GooseFSRuntimes of data.fluid.io/v1alpha1 describe them.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"time"

	"goosefs/kubernetes/cacheruntime"
	"goosefs/kubernetes/internal/demand"
	"goosefs/kubernetes/internal/podtask"
	"goosefs/kubernetes/internal/prestop"
	"goosefs/kubernetes/internal/sidecar"
	"goosefs/kubernetes/operator"
	"goosefs/kubernetes/plan"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/features"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

func main() {
	var o plan.Options
	flag.StringVar(&o.Image, "image", "", "the image of the processes; that of the operator's own pod by default")
	flag.StringVar(&o.PullPolicy, "pull-policy", "", "when nodes pull it: Always, IfNotPresent or Never")
	flag.StringVar(&o.NodeFolder, "node-folder", "/run/goosefs", "the folder on nodes where mounts appear; one that a restart of the node empties")
	o.Namespace, o.HostPaths = cmp.Or(os.Getenv("POD_NAMESPACE"), "goosefs-system"), &[]string{"/mnt", "/dev/shm"}
	flag.Func("host-paths", "the `folders` of nodes, with commas, below which runtimes may have caches, sources and volumes; {namespace} stands for the runtime's (default /mnt,/dev/shm)",
		func(list string) (err error) {
			*o.HostPaths, err = plan.ParseHostPaths(list)
			return err
		})
	probes := flag.String("probes", ":8081", "where /healthz and /readyz are answered")
	preferences := flag.String("preferences", ":9443", "where the API server asks which nodes a new pod prefers")
	flag.Parse()
	if flag.Arg(0) == prestop.Command { // in the pod of a master
		if err := prestop.Run(context.Background(), flag.Args()[1:], os.Getenv(prestop.PodUID)); err != nil {
			fmt.Fprintln(os.Stderr, "goosefs-operator pre-stop:", err)
			os.Exit(1)
		}
		return
	}
	if flag.Arg(0) == podtask.Command { // in an init container, or a cleaner
		if err := podtask.Run(context.Background(), flag.Args()[1:]); err != nil {
			if !errors.As(err, new(*exec.ExitError)) { // otherwise the command has said why
				fmt.Fprintln(os.Stderr, "goosefs-operator task:", err)
			}
			os.Exit(1)
		}
		return
	}
	if flag.Arg(0) == sidecar.Command { // in a user's pod
		if err := sidecar.Run(context.Background(), flag.Args()[1:]); err != nil {
			if !errors.As(err, new(*exec.ExitError)) { // otherwise goosefs has said why, and that is to be the last line
				fmt.Fprintln(os.Stderr, "goosefs-operator sidecar:", err)
			}
			os.Exit(1)
		}
		return
	}
	if flag.Arg(0) == "cache-runtime" { // in a pod of a CacheRuntimeClass
		if err := cacheruntime.Run(context.Background(), flag.Args()[1:], os.Getenv, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "goosefs-operator cache-runtime:", err)
			os.Exit(1)
		}
		return
	}
	if err := run(o, *probes, *preferences); err != nil {
		fmt.Fprintln(os.Stderr, "goosefs-operator:", err)
		os.Exit(1)
	}
}

func run(o plan.Options, probes, preferences string) error {
	hook, err := net.ResolveTCPAddr("tcp", preferences)
	if err != nil {
		return fmt.Errorf("--preferences: %w", err)
	}
	host, _, _ := net.SplitHostPort(preferences)
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil)))
	features.ReplaceFeatureGates(downlevelGates{Gates: features.FeatureGates()})
	config, err := ctrl.GetConfig()
	if err != nil {
		return err
	}
	config.WarningHandler = rest.NoWarnings{} // of the API server, about every claim of 100Pi
	config.Wrap(downlevelTransport)
	if o.Image == "" {
		if o.Image, o.PullSecrets, err = ownImage(config); err != nil {
			return fmt.Errorf("find the image of this pod: %w; or name one by --image", err)
		}
	}
	m, err := ctrl.NewManager(config, ctrl.Options{
		Metrics: server.Options{BindAddress: "0"}, HealthProbeBindAddress: probes,
		LeaderElection: true, LeaderElectionID: "goosefs-operator", LeaderElectionReleaseOnCancel: true,
		LeaderElectionNamespace: o.Namespace,
		// The operator exits when it cannot renew its lease. The default of 10 s is less than a busy API server may take.
		LeaseDuration: new(time.Minute), RenewDeadline: new(50 * time.Second),
		Cache:  cache.Options{ByObject: map[client.Object]cache.ByObject{&corev1.Pod{}: {Transform: demand.Slim}}},
		Client: client.Options{Cache: &client.CacheOptions{DisableFor: []client.Object{&corev1.Secret{}, &corev1.Pod{}}}},
	})
	if err != nil {
		return err
	}
	for _, add := range []func(string, healthz.Checker) error{m.AddHealthzCheck, m.AddReadyzCheck} {
		if err := add("ping", healthz.Ping); err != nil {
			return err
		}
	}
	//lint:ignore SA1019 Its successor needs events.k8s.io/v1, which Kubernetes 1.18 lacks.
	p := &operator.Operator{Client: m.GetClient(), Fresh: m.GetAPIReader(), Events: m.GetEventRecorderFor("goosefs-operator"), Options: o}
	if err := errors.Join(p.Start(m), p.ServePreferences(m, o.Namespace, host, hook.Port)); err != nil {
		return err
	}
	return m.Start(ctrl.SetupSignalHandler())
}

// ownImage returns the image of the pod in which this runs, and the names of its pull secrets.
func ownImage(config *rest.Config) (image, secrets string, err error) {
	c, err := client.New(config, client.Options{})
	if err != nil {
		return "", "", err
	}
	var pod corev1.Pod
	if err := c.Get(context.Background(), client.ObjectKey{Namespace: os.Getenv("POD_NAMESPACE"), Name: os.Getenv("POD_NAME")}, &pod); err != nil {
		return "", "", err
	}
	var names []string
	for _, secret := range pod.Spec.ImagePullSecrets {
		names = append(names, secret.Name)
	}
	return pod.Spec.Containers[0].Image, strings.Join(names, ","), nil
}
