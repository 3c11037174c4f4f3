package powercut

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/ledger"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	// minKeys is the number of logins from which the state file does not fit into the node's memory.
	minKeys = 30_000
	// maxKeys is the number of logins for which two nodes fit into the guest's memory.
	maxKeys = 1_000_000
	// minKeysPerRequest limits the requests of one pass over the files. Reading each page alone takes one per 3 keys.
	minKeysPerRequest = 8
)

// trimSoon holds the flags that make a node trim its Raft log within seconds.
var trimSoon = []string{"-raft-log-age", "3s"}

// TestDiskRequests counts the read requests of a node with DISTCACHE_REQUESTS logins, and memory only for their keys.
func TestDiskRequests(t *testing.T) {
	setting := os.Getenv("DISTCACHE_REQUESTS")
	if setting == "" {
		t.Skip(`"make disk-requests" runs this test`)
	}
	logins, err := strconv.Atoi(setting)
	if err != nil || logins < minKeys || logins > maxKeys {
		t.Fatalf("the number of keys must be from %d to %d, but is %q", minKeys, maxKeys, setting)
	}
	sys, dir := buildSystem(t), testutil.ShortDir(t)
	m := newMeter(t, logins)
	m.fill(t, m.hostNode(sys.bin, filepath.Join(dir, "files")))
	image := filepath.Join(dir, "image")
	run(t, "mke2fs", "-q", "-t", "ext4", "-b", "4096", "-N", "512", "-E", "lazy_itable_init=0",
		"-d", filepath.Join(dir, "files"), image, "20G")
	m.guest = sys.boot(t, image, filepath.Join(dir, "writes"))
	defer func() {
		if t.Failed() {
			t.Log(m.try("tail -n 30 /tmp/*.log"))
		}
	}()
	// Cloud disks count each 256 KiB as one request.
	m.sh("echo 256 >/sys/block/vda/queue/max_sectors_kb; mount -t ext4 -o noatime /dev/vda /data")
	m.sh("mount -t cgroup2 none /sys/fs/cgroup; echo +memory >/sys/fs/cgroup/cgroup.subtree_control")
	t.Logf("%d logins, %d MiB of memory, and files of these MiB:\n%s", logins, m.memory>>20,
		m.sh("du -m /data/n1/*.db"))

	// The first two counts have no limit, because they depend on when the node last trimmed its Raft log.
	m.count("start after a crash under load", 0, func() { m.start("n1") })
	m.stop("TERM")
	m.count("start after a stop", 0, func() { m.start("n1", trimSoon...) })
	m.poll("a trim of the Raft log", func() bool {
		s := m.status("n1")
		return s.Leader != "" && (s.LogFirst == 0 || s.LogFirst+10 > s.Applied)
	})
	m.stop("KILL")
	m.count("start after a crash, short Raft log", 1, func() { m.start("n1") })
	m.count("verify", 2, func() { m.sh("%s verify", admin("n1")) })
	m.count("backup", 0, func() { m.sh("%s backup - >/dev/null", admin("n1")) })
	m.count("join, both nodes", 3, func() {
		m.start("n2", m.joinFlags()...)
		m.poll("the join", func() bool { return m.status("n2").Voter })
	})
	m.count("compact", 0, func() { m.sh("%s compact", admin("n1")) })
}

// A meter runs nodes with little memory in a guest, and counts their disk requests.
type meter struct {
	*guest
	logins int
	memory int               // memory is the limit of each node in bytes, including its page cache.
	peers  map[string]string // peers holds the peer address of each node.
	redis  string            // redis is the Redis address of the node on the host.
}

// newMeter returns a meter that has no guest yet.
func newMeter(t *testing.T, logins int) *meter {
	addresses, err := procs.FreeAddresses(3)
	testutil.OK(t, err)
	return &meter{logins: logins, memory: 64<<20 + 200*logins, redis: addresses[2],
		peers: map[string]string{"n1": addresses[0], "n2": addresses[1]}}
}

// flags returns the flags that a node has on the host and in the guest. dir is the directory with the files of all
// nodes.
func (m *meter) flags(dir, node string) []string {
	return []string{"-node", node, "-data", filepath.Join(dir, node), "-peer", m.peers[node], "-disk-reserve", "0"}
}

// guestFlags returns the flags of a node in the guest, followed by more. dir is as for flags.
func (m *meter) guestFlags(dir, node string, more ...string) []string {
	own := []string{"-listen", "UNIX:/tmp/" + node + ".sock", "-heartbeat", "3s", "-slow-disk", "9s"}
	return slices.Concat(m.flags(dir, node), own, more)
}

// joinFlags returns the flags that make a node join the first node.
func (m *meter) joinFlags() []string { return []string{"-join", m.peers["n1"]} }

// hostNode returns the first node as a process on the host. bin is the directory of dc_server, and dir is as for flags.
func (m *meter) hostNode(bin, dir string) *procs.Process {
	command := []string{filepath.Join(bin, "dc_server"), "-redis", "IP:" + m.redis, "-timeout", "30s",
		"-memory-limit", strconv.Itoa(m.memory)}
	return &procs.Process{Name: "n1", Command: append(command, m.flags(dir, "n1")...)}
}

// fill starts node on the host, stores the logins, rewrites them at random, and kills the node.
func (m *meter) fill(t *testing.T, node *procs.Process) {
	node.KillOnCleanup(t)
	testutil.OK(t, node.Start())
	defer node.Kill()
	testutil.Until(t, func() error {
		if log := node.Log(); !strings.Contains(log, "started") {
			return fmt.Errorf("the node has not started:\n%s", log)
		}
		return nil
	})
	conn, err := workload.Dial(m.redis, replyTimeout)
	testutil.OK(t, err)
	defer conn.Close()
	const batch = 100
	const script = "for _, key in ipairs(KEYS) do redis.call('SETEX', key, 86400, ARGV[1]) end return 1"
	random := rand.New(rand.NewPCG(1, 0))
	for written := 0; written < 3*m.logins; {
		command := []string{"EVAL", script, strconv.Itoa(batch)}
		for range batch {
			login := written
			if login >= m.logins {
				login = random.IntN(m.logins)
			}
			command = append(command, fmt.Sprintf("PHPREDIS_SESSION:%026d", login))
			written++
		}
		_, err := conn.Do(append(command, ledger.RandomValue(random, 1000))...)
		testutil.OK(t, err)
	}
}

// start starts a node in a control group of its own, and waits until the node has opened its files.
func (m *meter) start(node string, moreFlags ...string) {
	flags := strings.Join(m.guestFlags("/data", node, moreFlags...), " ")
	m.sh(`n=%s; group=/sys/fs/cgroup/$n; mkdir -p $group; echo %d >$group/memory.max; : >/tmp/$n.log
		(echo 0 >$group/cgroup.procs; exec dc_server %s) >/tmp/$n.log 2>&1 &
		echo $! >/tmp/$n.pid
		until grep -q started /tmp/$n.log; do kill -0 $!; usleep 500000; done`, node, m.memory, flags)
}

// stop sends a signal to the first node, and waits until it has exited.
func (m *meter) stop(signal string) {
	m.sh("pid=$(cat /tmp/n1.pid); kill -%s $pid; while [ -e /proc/$pid/fd/0 ]; do usleep 50000; done", signal)
}

// reads returns the number of read requests and the bytes read since the guest has booted.
func (m *meter) reads() (requests, bytes int64) {
	var merged, sectors int64
	_, err := fmt.Sscan(m.sh("cat /sys/block/vda/stat"), &requests, &merged, &sectors)
	testutil.OK(m.t, err)
	return requests, sectors * 512
}

// count logs the reads of an action that begins with an empty page cache. It fails the test if the action takes more
// requests than the given number of passes over the files should, unless that number is 0. It returns once the disk is
// idle again.
func (m *meter) count(what string, passes int, action func()) {
	m.sh("sync; echo 1 >/proc/sys/vm/drop_caches")
	requestsBefore, bytesBefore := m.reads()
	action()
	requests, bytes := m.reads()
	m.t.Logf("%-36s %8d requests %6d MiB", what, requests-requestsBefore, (bytes-bytesBefore)>>20)
	if limit := int64(passes * m.logins / minKeysPerRequest); passes > 0 && requests-requestsBefore > limit {
		m.t.Errorf("%s: more than %d requests", what, limit)
	}
	m.poll("n1 to become ready", func() bool {
		_, err := m.try("%s check -ready", admin("n1"))
		return err == nil
	})
	m.await("an idle disk", func() bool {
		before, _ := m.reads()
		m.sh("sleep 6")
		after, _ := m.reads()
		return after == before
	})
}
