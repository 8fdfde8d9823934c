package main

import (
	"net"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	discovery "k8s.io/client-go/kubernetes/typed/discovery/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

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
	watch := func(from cache.Getter, resource string, example runtime.Object) cache.Store {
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
