package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire"
)

// maxWorkers limits the workers per workload. With more, the benchmark would mostly measure the load generator.
const maxWorkers = 10_000

// A workload is one operation that a number of concurrent workers execute repeatedly.
type workload struct {
	op      operation
	workers int
	size    int // bytes of data per session; 0 means the value of -size
}

type operation string

const (
	opAdd  operation = "add"
	opGet  operation = "get"
	opSet  operation = "set"
	opPage operation = "page"
	opHSet operation = "hset"
	opHGet operation = "hget"
)

// operations maps each operation to its description in the report.
var operations = map[operation]string{
	opAdd:  "add a session",
	opGet:  "read a session",
	opSet:  "rewrite a session",
	opPage: "lock, read, rewrite and unlock a session",
	opHSet: "rewrite a hash of ten fields",
	opHGet: "read a hash of ten fields",
}

// defaultWorkloads is the default value of -works. The read workloads come first, so that they see only the preloaded
// sessions.
const defaultWorkloads = "get1,get64,get256,add1,add64,add256"

// frontWorkloads is the default value of -works when -fronts is set.
const frontWorkloads = "get1:200,get64:200,get256:200,get1:1024,get64:1024,get256:1024," +
	"add1:200,add64:200,add256:200,add1:1024,add64:1024,add256:1024"

// webWorkloads is the default value of -works when -web is set.
const webWorkloads = "set64,set256,add64,page64"

// steadyWorkload is the default value of -works when -steady is set.
const steadyWorkload = "set64"

// parseWorkload parses a workload name, such as add64 or add64:200.
func parseWorkload(name string) (workload, error) {
	for op := range operations {
		rest, found := strings.CutPrefix(name, string(op))
		if !found {
			continue
		}
		workers, size, sized := strings.Cut(rest, ":")
		w := workload{op: op, workers: count(workers, maxWorkers)}
		if sized {
			w.size = count(size, maxSize)
		}
		if w.workers > 0 && (w.size > 0 || !sized) {
			return w, nil
		}
	}
	return workload{}, fmt.Errorf("not %q", name)
}

// count parses digits as a number from 1 to maximum. It returns 0 if the number is invalid or out of range.
func count(digits string, maximum int) int {
	n, err := strconv.Atoi(digits)
	if err != nil || n < 1 || n > maximum || digits[0] == '+' {
		return 0
	}
	return n
}

// addMix and getMix are operation mixes that consist only of writes and only of reads.
var (
	addMix = loadtest.Mix{wire.OpAdd: 1}
	getMix = loadtest.Mix{wire.OpGet: 1}
)

func (w workload) reads() bool { return w.op == opGet || w.op == opHGet }

// A dataset identifies the preloaded data of a workload. Workloads with the same dataset share the data.
type dataset struct {
	size   int  // bytes of data per session; 0 means the value of -size
	hashes bool // whether each session is a Redis hash instead of a string
}

func (w workload) dataset() dataset { return dataset{w.size, w.op == opHSet || w.op == opHGet} }

func (w workload) mix() loadtest.Mix {
	if w.reads() {
		return getMix
	}
	return addMix
}

func (w workload) String() string {
	name := fmt.Sprintf("%s%d", w.op, w.workers)
	if w.size > 0 {
		name += fmt.Sprintf(":%d", w.size)
	}
	return name
}

// about returns a description of the workload for the report.
func (w workload) about() string {
	verb := operations[w.op]
	if w.size > 0 {
		verb += fmt.Sprintf(" of %d bytes", w.size)
	}
	if w.workers == 1 {
		return "1 worker, " + verb
	}
	return fmt.Sprintf("%d workers, each: %s", w.workers, verb)
}
