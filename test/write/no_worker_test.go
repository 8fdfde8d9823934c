package write

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
)

// A master that has just started knows no worker. A write waits a moment for one.
func TestWriteWaitsForAWorkerToRegister(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Simulated: true})
		c.StopWorker(0)
		c.StopMaster(0)
		c.StartMaster(0)
		f, data := c.Client(), randomBytes(1, 100*kib)
		w := create(t, f, "/f", client.CreateOptions{})
		started := make(chan struct{})
		time.AfterFunc(time.Second, func() { c.StartWorker(0); close(started) })
		_, err := w.Write(data)
		<-started
		if err == nil {
			err = w.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		same(t, f, "/f", data)
	})
}
