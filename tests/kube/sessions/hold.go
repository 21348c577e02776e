// Holds sessions of go-zookeeper: hold TIMEOUT_MS PATH=CONNECT_STRING... Each creates its ephemeral PATH once.
package main

import (
	"log"
	"os"
	"strings"
	"time"

	"github.com/samuel/go-zookeeper/zk"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	timeout, err := time.ParseDuration(os.Args[1] + "ms")
	check(err)
	for _, session := range os.Args[2:] {
		path, servers, _ := strings.Cut(session, "=")
		conn, _, err := zk.Connect(strings.Split(servers, ","), timeout, zk.WithLogInfo(false))
		check(err)
		_, err = conn.Create(path, nil, zk.FlagEphemeral, zk.WorldACL(zk.PermAll))
		check(err)
	}
	select {}
}
