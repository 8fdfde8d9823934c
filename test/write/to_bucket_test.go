package write

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
)

// proveConditions has the leader learn what the bucket does with conditions.
func (b *farBucket) proveConditions() {
	b.close(b.open("first", []byte("x")))
	b.flush()
}

func TestWorkersPutFilesOfOnePart(t *testing.T) {
	const hosts, each, size = 8, 8, 500 << 10
	withFarBucket(t, "amazon", rolestest.Options{Workers: hosts}, func(t *testing.T, b *farBucket) {
		for i := range hosts * each {
			if i%each == 0 {
				b.files = draft.New(b.cluster.ClientOn(i/each), draft.Options{Dir: t.TempDir()})
			}
			b.close(b.open(fmt.Sprint(i), randomBytes(uint64(i), size)))
		}
		b.flush()
		for i := range hosts * each {
			b.want(fmt.Sprint(i), randomBytes(uint64(i), size), 1)
		}
		all, byLeader := b.sent()
		if t.Logf("the leader has sent %d of %d bytes", byLeader, all); byLeader*10 >= all || b.Asked(standin.Begin) > 0 {
			t.Errorf("want less than a tenth, and none of %d uploads", b.Asked(standin.Begin))
		}
	})
}

// A worker's late request could replace a newer version there.
func TestWorkersPutNothingWithoutConditions(t *testing.T) {
	t.Parallel()
	for _, profile := range []string{"generic", "cos"} {
		t.Run(profile, func(t *testing.T) {
			withFarBucket(t, profile, rolestest.Options{}, func(t *testing.T, b *farBucket) {
				b.proveConditions()
				data := randomBytes(1, mib)
				b.close(b.open("f", data))
				b.flush()
				b.want("f", data, 1)
				if all, byLeader := b.sent(); all != byLeader {
					t.Errorf("a worker has sent %d bytes", all-byLeader)
				}
			})
		})
	}
}

func TestPutsOfWorkersThatFail(t *testing.T) {
	t.Parallel()
	data := randomBytes(1, mib)
	for name, test := range map[string]func(*testing.T, *farBucket){
		"another program": func(t *testing.T, b *farBucket) {
			held, release := b.hold(standin.Put)
			<-held
			b.Put("f", []byte("theirs"))
			release()
			b.awaitParked()
			b.want("f", []byte("theirs"), 0)
		},
		"denied": func(t *testing.T, b *farBucket) {
			b.refuse(standin.Put)
			b.flush()
			b.want("f", data, 1)
		},
		"out of reach": func(t *testing.T, b *farBucket) {
			b.setFault(func(_ standin.Request, ofLeader bool) (*http.Response, error) {
				return nil, map[bool]error{false: syscall.ECONNREFUSED}[ofLeader]
			})
			b.flush()
			b.want("f", data, 1)
		},
		"lost answer": func(t *testing.T, b *farBucket) {
			b.setFault(func(r standin.Request, ofLeader bool) (*http.Response, error) {
				if ofLeader {
					return nil, nil
				}
				b.setFault(nil)
				_, err := b.Bucket.RoundTrip(r.Request)
				return nil, cmp.Or(err, io.ErrUnexpectedEOF)
			})
			b.flush()
			b.want("f", data, 0) // no second one
		},
		"late": func(t *testing.T, b *farBucket) {
			held, release := b.hold(standin.Put)
			<-held
			b.setFault(nil)
			b.cluster.StopMaster(0)
			b.cluster.StartMaster(0)
			succeeds(t, b.fs.Remove(t.Context(), "/b/f", client.RemoveOptions{}))
			b.flush()
			release()
			time.Sleep(5 * time.Second)
			b.want("f", nil, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
				b.proveConditions()
				b.close(b.open("f", data))
				test(t, b)
			})
		})
	}
}

func TestPartsFillTheWindow(t *testing.T) {
	withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
		data := randomBytes(1, 24*mib)
		put(t, b.fs, "/b/f", data, client.CreateOptions{Type: client.AsyncThrough})
		b.flush()
		if b.want("f", data, 1); b.mostFlying < 12 {
			t.Errorf("at most %d requests were in flight", b.mostFlying)
		}
	})
}

func TestNeedlessUploadsStop(t *testing.T) {
	t.Parallel()
	for name, next := range map[string][]byte{"removed": nil, "replaced": []byte("next")} {
		t.Run(name, func(t *testing.T) {
			withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
				held, release := b.hold(standin.Part)
				b.close(b.open("f", randomBytes(1, 10*mib)))
				if <-held; next == nil {
					succeeds(t, b.fs.Remove(t.Context(), "/b/f", client.RemoveOptions{}))
				} else {
					b.close(b.open("f", next))
				}
				b.close(b.open("_SUCCESS", nil))
				time.Sleep(3 * time.Second)
				b.want("_SUCCESS", []byte{}, 1)
				release()
				time.Sleep(time.Second)
				b.want("f", next, 1)
				b.wantSent(100)
			})
		})
	}
}

func TestFilesDoNotWaitForEachOther(t *testing.T) {
	withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
		for i := range 20 {
			b.close(b.open("tmp", []byte("x")))
			succeeds(t, b.fs.Rename(t.Context(), "/b/tmp", fmt.Sprint("/b/", i)))
			time.Sleep(100 * time.Millisecond)
		}
		b.want("0", []byte("x"), 1)
		b.flush()
		b.want("tmp", nil, 0)
	})
}

func TestGrowingFileIsStoredOnceAMinute(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{10, 3 * mib} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			withFarBucket(t, "amazon", rolestest.Options{}, func(t *testing.T, b *farBucket) {
				data := randomBytes(1, size)
				b.Put("log", data)
				addLine := func() {
					d := b.files.Open(stat(t, b.fs, "/b/log"))
					_, err := d.Append([]byte("line\n"), 0)
					succeeds(t, err)
					b.close(d)
					data = slices.Concat(data, []byte("line\n"))
					time.Sleep(2 * time.Second)
				}
				for range 40 {
					addLine()
				}
				if lacks := (len(data) - len(b.Objects()["log"].Data)) / 5; lacks > 31 {
					t.Errorf("the bucket lacks %d lines", lacks)
				}
				b.close(b.open("_SUCCESS", nil))
				time.Sleep(2 * time.Second)
				b.want("log", data, 3)
				addLine()
				began := time.Now()
				if b.flush(); time.Since(began) > time.Second {
					t.Error("the flush has waited for the minute")
				}
				b.want("log", data, 4)
			})
		})
	}
}
