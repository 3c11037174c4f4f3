package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"github.com/distcache/distcache/internal/test/procs"
)

// maxWithheld is the percentage of the machine's CPU time that the hypervisor may withhold before a round is marked.
const maxWithheld = 5

// A cpuUsage holds the CPU time of each process of a system. In a real cluster each node has its own machine, so the
// busiest process limits the throughput, and not the sum.
type cpuUsage struct {
	servers []time.Duration
	proxies []time.Duration
	machine machineTime
}

func readCPU(servers, proxies []*procs.Process) (u cpuUsage, err error) {
	var times []time.Duration
	for _, p := range slices.Concat(servers, proxies) {
		used, err := p.Usage()
		if err != nil {
			return u, err
		}
		times = append(times, used.CPU)
	}
	return cpuUsage{times[:len(servers)], times[len(servers):], readMachineTime()}, nil
}

// since returns the difference between u and an earlier reading of the same processes.
func (u cpuUsage) since(earlier cpuUsage) cpuUsage {
	minus := func(now, then []time.Duration) (list []time.Duration) {
		for i := range now {
			list = append(list, now[i]-then[i])
		}
		return list
	}
	return cpuUsage{minus(u.servers, earlier.servers), minus(u.proxies, earlier.proxies),
		u.machine.since(earlier.machine)}
}

func (u cpuUsage) total() time.Duration { return sum(u.servers) + sum(u.proxies) }

func sum(times []time.Duration) (total time.Duration) {
	for _, t := range times {
		total += t
	}
	return total
}

// A processCost holds the CPU time per operation by the role of a process, in microseconds. The cost of a role that the
// system lacks is unknown.
type processCost struct {
	leader   float64 // the leader, the master, or the only server
	follower float64 // the busiest follower or replica
	proxies  float64 // all proxies together, which is one proxy's cost per operation that it forwards
	withheld float64 // the percentage of the machine's CPU time that the hypervisor withheld meanwhile
}

var unknownCost = processCost{unknown, unknown, unknown, unknown}

// perOperation divides u by the number of operations. leader is the index of the leader in u.servers.
func (u cpuUsage) perOperation(leader int, operations float64) processCost {
	cost := unknownCost
	cost.withheld = u.machine.withheld()
	if operations == 0 || len(u.servers) == 0 {
		return cost
	}
	each := func(t time.Duration) float64 { return float64(t.Microseconds()) / operations }
	cost.leader = each(u.servers[leader])
	if len(u.servers) > 1 {
		cost.follower = each(slices.Max(slices.Delete(slices.Clone(u.servers), leader, leader+1)))
	}
	if len(u.proxies) > 0 {
		cost.proxies = each(sum(u.proxies))
	}
	return cost
}

// A machineTime holds the time of all CPUs together, in seconds. Steal time is the time in which a virtual CPU had
// work to do, but the hypervisor ran something else.
type machineTime struct{ steal, total float64 }

// readMachineTime returns the time since the machine's boot, or zero if the system does not report it.
func readMachineTime() machineTime {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return machineTime{}
	}
	stat, _ := fs.Stat() // A failure leaves zeros.
	return machineTimeOf(stat.CPUTotal)
}

// machineTimeOf adds up the times in c. It leaves out the time of guests, which User and Nice include.
func machineTimeOf(c procfs.CPUStat) machineTime {
	return machineTime{c.Steal, c.User + c.Nice + c.System + c.Idle + c.Iowait + c.IRQ + c.SoftIRQ + c.Steal}
}

func (t machineTime) since(earlier machineTime) machineTime {
	return machineTime{t.steal - earlier.steal, t.total - earlier.total}
}

// withheld returns the steal time as a percentage of all time.
func (t machineTime) withheld() float64 {
	if t.total == 0 {
		return unknown
	}
	return 100 * t.steal / t.total
}

// withheldMark returns the line of a report that marks a measurement, or no line if little time was withheld during it.
func withheldMark(percent float64, format string, args ...any) []string {
	if percent > maxWithheld {
		return []string{fmt.Sprintf("* %s: the hypervisor withheld %.1f %% of the CPU time",
			fmt.Sprintf(format, args...), percent)}
	}
	return nil
}
