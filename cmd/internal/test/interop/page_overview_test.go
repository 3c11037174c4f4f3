package interop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/admin/web"
	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/raftstore"
)

// A stagedPage is a browser on the live page of a cluster that exists only as a status.
type stagedPage struct {
	*browser
	overview atomic.Pointer[admin.Overview]
	// stage copies these fields into the overview.
	writers        map[int][]string
	memoryRefusals uint64
}

func newStagedPage(t *testing.T) *stagedPage {
	needs(t, "chromium")
	t.Parallel()
	p := &stagedPage{browser: startBrowser(t)}
	p.stage(nil, func(int, *raftstore.Member) {})
	mux := http.NewServeMux()
	web.Handle(mux)
	mux.HandleFunc("GET /v1/overview", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(p.overview.Load()) // The browser may have closed the connection.
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	p.open(server.URL + "/")
	return p
}

// stage makes the page show three healthy members with the given databases, after change has modified each member.
func (p *stagedPage) stage(databases raftstore.Databases, change func(i int, m *raftstore.Member)) {
	members := make([]raftstore.Member, 3)
	for i := range members {
		members[i] = raftstore.Member{Name: fmt.Sprint("n", i+1), Voter: true, Role: raftstore.RoleFollower}
	}
	members[0].Role = raftstore.RoleLeader
	for i := range members {
		change(i, &members[i])
	}
	status := raftstore.Status{Node: "n1", Leader: "n1", Role: raftstore.RoleLeader, Databases: &databases}
	o := admin.Summarize(status, members)
	o.Writers, o.MemoryRefusals = p.writers, p.memoryRefusals
	p.overview.Store(&o)
}

func TestRedHeadlineSaysWhatIsWrong(t *testing.T) {
	p := newStagedPage(t)
	const fullDisk = diskfault.OwnDiskFull + ": 3 MiB free, and the reserve is 256 MiB"
	for _, c := range []struct {
		want   string
		change func(i int, m *raftstore.Member)
	}{
		{`n1, n2, n3: the disk is nearly full\.`, func(_ int, m *raftstore.Member) { m.DiskTrouble = fullDisk }},
		{`Memory is full\. New keys are refused\.`, func(i int, m *raftstore.Member) { m.KeyMemoryFull = i == 0 }},
		{`Memory is full, and database 7 holds the most\. New keys are refused\.`, func(i int, m *raftstore.Member) {
			m.KeyMemoryFull, m.KeyMemoryDB, m.KeyMemoryDBBytes = i == 0, 7, 1<<20
		}},
		{`n3: it does not vote\.`, func(i int, m *raftstore.Member) { m.Voter = i < 2 }},
		{`n1, n2, n3: the seal key is missing\.`, func(_ int, m *raftstore.Member) {
			m.SealMissing, m.SealTrouble = true, "it has no key file"
		}},
		{`n1: the disk is nearly full\. n2: 20000 log entries behind\. There are more problems\.`,
			func(i int, m *raftstore.Member) {
				m.Lag = uint64(i) * 20_000
				if i == 0 {
					m.DiskTrouble = fullDisk
				}
			}},
	} {
		p.stage(nil, c.change)
		p.waitForText("#headline", `^! The cluster is serving with 3 of 3 nodes\. `+c.want+"$")
	}
}

func TestSurvivorDoesNotBlameTheProxysList(t *testing.T) {
	p := newStagedPage(t)
	advice := symptom.Symptom{Cause: symptom.LastServer}.String()
	recent := admin.NewRecent(&loadstats.Recent{Warnings: map[string][]string{symptom.KindLastServer: {advice}}})
	leaveUp := func(up int) {
		p.stage(nil, func(i int, m *raftstore.Member) {
			if i == 0 {
				m.Recent = recent
			} else if i >= up {
				m.Role, m.Error = raftstore.RoleUnreachable, "connection refused"
			}
		})
	}
	leaveUp(2)
	p.waitForText("#problems", "update the list")
	leaveUp(1)
	p.waitForText("#headline", `not serving.* n2 and n3 are down\.$`)
	if problems := p.text("#problems"); strings.Contains(problems, "update the list") {
		t.Errorf("the problems blame the proxy: %s", problems)
	}
}

func TestPageStaysReadableWithManyDatabases(t *testing.T) {
	p := newStagedPage(t)
	const count = 64
	list := make(raftstore.Databases, count)
	for db := range list {
		list[db] = raftstore.Database{DB: uint8(db), Keys: 1000, Bytes: int64(db%60) << 20}
	}
	for db, keys := range map[int]int64{1: 900, 2: 1000, 63: 1000} {
		list[db].Limit = raftstore.Limit{MaxKeys: 1000, Keep: true}
		list[db].Keys, list[db].Full = keys, float64(keys)/1000
	}
	list[63].Refusing = "it is kept, and has reached its own limit of 1000 keys"
	p.stage(list, func(int, *raftstore.Member) {})
	p.waitForText("#capacity", `Database 63 100 % .* refusing writes Database 1 90 % .* nearly full `+
		`Database 2 100 % [^D]*iB full Database 47 .* Database 59 [^D]*$`)
	p.waitForText("#all-databases", "16 fullest of 64 databases")
	if got := p.eval(`document.querySelectorAll("#databases tbody tr").length`); got != fmt.Sprint(count) {
		t.Errorf("the table has %s databases", got)
	}
	p.checkLayout("9-many-databases")
	p.checkFirstScreen()

	for db := range list {
		list[db].Evicting = fmt.Sprint("the cluster reached its limit of ", db, " GiB")
	}
	p.stage(list, func(int, *raftstore.Member) {})
	p.waitForText("#more-problems-title", `^\d\d more$`)
	p.checkFirstScreen()
	p.eval(`document.getElementById("more-problems-title").click()`)
	p.waitForText("#more-problems", "evicted from database 63")

	p.stage(list[40:42], func(int, *raftstore.Member) {})
	p.waitForText("#databases tbody th", "^40 41$")
	text := p.eval("document.body.innerText")
	if strings.Contains(text, "fullest") || strings.Contains(text, "0 more") {
		t.Errorf("the page still offers more: %s", text)
	}
}

func TestPageNamesTheApplicationThatFillsTheMemory(t *testing.T) {
	p := newStagedPage(t)
	p.writers, p.memoryRefusals = map[int][]string{2: {"app1"}, 26: {"app9"}}, 1234
	list := raftstore.Databases{{DB: 26, Keys: 5000, Bytes: 1 << 20}}
	for db := range uint8(20) {
		list = append(list, raftstore.Database{DB: db, Limit: raftstore.Limit{MaxKeys: 10}, Evicting: "no memory"})
	}
	stageAt := func(percent int64) {
		p.stage(list, func(i int, m *raftstore.Member) {
			m.KeyMemory, m.KeyMemoryLimit, m.KeyMemoryFull = percent<<20, 100<<20, i == 0 && percent >= 100
			m.KeyMemoryDB, m.KeyMemoryDBBytes = 26, 70<<20
		})
	}
	stageAt(84)
	p.waitForText("#headline", `Memory is 84 % full, and database 26 \(app9\) holds the most\. There are 2 warnings`)
	p.waitForText(".first-database.warning", `^Database 26 \(app9\) 70 % .* fills the memory$`)
	stageAt(100)
	p.waitForText("#headline", `Memory is full, and database 26 \(app9\) holds the most`)
	p.waitForText(".first-database.problem", `^Database 26 \(app9\) 70 % .* refusing keys$`)
	p.waitForText("#problems", `database 26 \(app9\) takes the most`)
	p.waitForText("#capacity", `Database 2 \(app1\) 0 %`)
	p.waitForText("#databases", `any .* 1,234 26 \(app9\)`)
	p.checkLayout("9-applications")
}
