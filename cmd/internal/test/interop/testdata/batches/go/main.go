// Batches runs the batch operations of go-redis, rueidis and gomemcache: batches LIBRARY PORT DB
//
// batch_client_test.go describes the input and output. This is a separate module, so that distcache does not depend on
// these libraries.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

// timeout is the libraries' timeout, which the manual requires to be above the proxy's.
const timeout = 30 * time.Second

// A result is what a library has reported.
type result struct {
	Values []string
	Stored []string
	Error  string
}

// operations maps the name of each operation of a library to its function.
type operations map[string]func(keys []string) (result, error)

func main() {
	address := "127.0.0.1:" + os.Args[2]
	db, err := strconv.Atoi(os.Args[3])
	check(err)
	libraries := map[string]func(address string, db int) operations{
		"go-redis": newGoRedis, "rueidis": newRueidis, "gomemcache": newGomemcache,
	}
	library := libraries[os.Args[1]](address, db)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		r, err := library[words[0]](words[1:])
		if err != nil {
			r.Error = err.Error()
		}
		check(json.NewEncoder(os.Stdout).Encode(r))
	}
}

// getEach returns the operation that reads its keys one at a time with get.
func getEach(get func(key string) (string, error)) func([]string) (result, error) {
	return func(keys []string) (r result, err error) {
		for _, key := range keys {
			value, err := get(key)
			if err != nil {
				return r, err
			}
			r.Values = append(r.Values, value)
		}
		return r, nil
	}
}

// ownValue returns the value of key in the database db.
func ownValue(db int, key string) string { return fmt.Sprintf("%d:%s", db, key) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
