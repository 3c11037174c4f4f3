package main

import (
	"os"
	"syscall"
	"time"
)

// A usage holds the resources that the servers and the load generator have consumed.
//
// Disk writes are counted per device, because the per-process counter (write_bytes in /proc/PID/io) is too high. For
// each dirty page, that counter charges the page's whole folio, a group of up to hundreds of pages.
type usage struct {
	cpu   cpuUsage      // CPU time of the servers and of dc_client
	load  time.Duration // CPU time of this process
	disk  *uint64       // bytes that all processes wrote to the servers' disk; nil if unknown
	syncs []uint64      // fsync calls per server; nil if not counted
}

// readUsage returns the resource usage so far of the servers in f and of this process. It returns errors.ErrUnsupported
// on systems that do not report usage.
func readUsage(f *serverGroup) (usage, error) {
	cpu, err := readCPU(f.servers, f.proxies)
	if err != nil {
		return usage{}, err
	}
	u := usage{cpu: cpu}
	for _, p := range f.servers {
		if f.strace != "" {
			lines, err := os.ReadFile(f.traceOf(p.Name))
			if err != nil {
				return usage{}, err
			}
			u.syncs = append(u.syncs, countSyncs(lines))
		}
	}
	var self syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &self); err != nil {
		return usage{}, err
	}
	u.load = time.Duration(self.Utime.Nano() + self.Stime.Nano())
	if n, err := readDisk(f.dir); err == nil {
		u.disk = &n
	}
	return u, nil
}

// since returns the difference between u and an earlier reading.
func (u usage) since(earlier usage) *usage {
	d := &usage{cpu: u.cpu.since(earlier.cpu), load: u.load - earlier.load}
	if u.disk != nil && earlier.disk != nil {
		n := *u.disk - *earlier.disk
		d.disk = &n
	}
	for i, n := range u.syncs {
		d.syncs = append(d.syncs, n-earlier.syncs[i])
	}
	return d
}
