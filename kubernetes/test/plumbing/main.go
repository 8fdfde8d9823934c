// Plumbing does the small jobs of the Kubernetes that node/up starts:
//
//	plumbing new-key                    prints a key for service accounts
//	plumbing names ADDRESS KUBECONFIG   is the cluster's name server
//	plumbing forward ADDRESS NAMESPACE  prints a port of loopback that leads to an address in a network namespace
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/fields"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	discovery "k8s.io/client-go/kubernetes/typed/discovery/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/keyutil"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 1 && args[0] == "new-key":
		key, err := keyutil.MakeEllipticPrivateKeyPEM()
		if err == nil {
			_, err = os.Stdout.Write(key)
		}
		return err
	case len(args) == 3 && args[0] == "names":
		return answerNames(args[1], args[2])
	case len(args) == 3 && args[0] == "forward":
		return forward(args[1], args[2])
	}
	return errors.New("usage: plumbing new-key | names ADDRESS KUBECONFIG | forward ADDRESS NAMESPACE")
}

// forward accepts connections at a free port of loopback, which it prints, and passes them on to an address in another network
// namespace.
func forward(address, namespace string) error {
	runtime.LockOSThread()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	file, err := os.Open(namespace)
	if err != nil {
		return err
	}
	if err := unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	fmt.Println(listener.Addr().(*net.TCPAddr).Port)
	pass := func(to, from net.Conn) {
		io.Copy(to, from)
		to.(*net.TCPConn).CloseWrite()
	}
	for {
		client, err := listener.Accept()
		if err != nil {
			return err
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			client.Close()
			continue
		}
		go func() {
			var both sync.WaitGroup
			both.Go(func() { pass(client, server) })
			pass(server, client)
			both.Wait()
			client.Close()
			server.Close()
		}()
	}
}

// answerNames is the cluster's name server: it knows the services and their pods, and no other names.
func answerNames(address, kubeconfig string) error {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return err
	}
	api, err := core.NewForConfig(config)
	if err != nil {
		return err
	}
	discover, err := discovery.NewForConfig(config)
	if err != nil {
		return err
	}
	watch := func(from cache.Getter, resource string, example apiruntime.Object) cache.Store {
		store := cache.NewStore(cache.MetaNamespaceKeyFunc)
		go cache.NewReflector(cache.NewListWatchFromClient(from, resource, "", fields.Everything()), example, store, 0).Run(nil)
		return store
	}
	services := watch(api.RESTClient(), "services", &corev1.Service{})
	endpoints := watch(discover.RESTClient(), "endpointslices", &discoveryv1.EndpointSlice{})

	// lookup takes [POD.]SERVICE.NAMESPACE.svc.cluster.local.
	lookup := func(name string) (addresses []string) {
		name, known := strings.CutSuffix(strings.ToLower(name), ".svc.cluster.local.")
		labels := strings.Split(name, ".")
		if !known || len(labels) < 2 || len(labels) > 3 {
			return nil
		}
		namespace, service, pod := labels[len(labels)-1], labels[len(labels)-2], ""
		if len(labels) == 3 {
			pod = labels[0]
		}
		item, _, _ := services.GetByKey(namespace + "/" + service)
		s, known := item.(*corev1.Service)
		if !known {
			return nil
		}
		if pod == "" && s.Spec.ClusterIP != "None" {
			return []string{s.Spec.ClusterIP}
		}
		for _, item := range endpoints.List() {
			slice := item.(*discoveryv1.EndpointSlice)
			if slice.Namespace != namespace || slice.Labels[discoveryv1.LabelServiceName] != service {
				continue
			}
			for _, e := range slice.Endpoints {
				if (e.Conditions.Ready == nil || *e.Conditions.Ready) && (pod == "" || e.Hostname != nil && *e.Hostname == pod) {
					addresses = append(addresses, e.Addresses...)
				}
			}
		}
		return addresses
	}

	conn, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	buffer := make([]byte, 512)
	for {
		n, client, err := conn.ReadFrom(buffer)
		if err != nil {
			return err
		}
		var m dnsmessage.Message
		if m.Unpack(buffer[:n]) != nil || m.Response || len(m.Questions) != 1 {
			continue
		}
		question := m.Questions[0]
		m = dnsmessage.Message{Header: dnsmessage.Header{ID: m.ID, Response: true, Authoritative: true}, Questions: m.Questions}
		found := lookup(question.Name.String())
		if found == nil {
			m.RCode = dnsmessage.RCodeNameError
		}
		for _, address := range found {
			if question.Type == dnsmessage.TypeA {
				m.Answers = append(m.Answers, dnsmessage.Resource{
					Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class, TTL: 1},
					Body:   &dnsmessage.AResource{A: [4]byte(net.ParseIP(address).To4())},
				})
			}
		}
		if reply, err := m.Pack(); err == nil {
			conn.WriteTo(reply, client)
		}
	}
}
