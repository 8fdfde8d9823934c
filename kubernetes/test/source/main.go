// Source is a web server for tests: the folder /data, at port 80. It logs each request.
package main

import (
	"log"
	"net/http"
)

func main() {
	files := http.FileServer(http.Dir("/data"))
	log.Fatal(http.ListenAndServe(":80", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		log.Println(r.Method, r.URL.Path)
		files.ServeHTTP(w, r)
	})))
}
