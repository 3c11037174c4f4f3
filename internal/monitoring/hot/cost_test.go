package hot

import (
	"reflect"
	"testing"
	"testing/synctest"
)

func TestApplicationsAreRankedByCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := sampleWithProxy(t, func(c *Counter, p *Proxy, id uint64) {
			for range 100 {
				c.Note(Sender{Application: "victim"}, 1, []byte("k"), false)
			}
			c.NoteCost("scripts", 2, Cost{ScriptMicros: 500_000})
			c.NoteCost("scripts", 2, Cost{ScriptMicros: 500_000})
			c.NoteCost("", 0, Cost{Bytes: 5})
			c.Receive(p, &Result{id, Report{Count: Count{3, 0}, Cost: Cost{Bytes: 8<<20 + 9},
				Applications: []Application{{"shop", Count{2, 0}, 0, Cost{Bytes: 8 << 20}}}}}, shopRights{})
		})
		want := []Application{
			{"scripts", Count{}, 0, Cost{ScriptMicros: 1e6}},
			{"shop", Count{2, 0}, 0, Cost{Bytes: 8 << 20}},
			{"victim", Count{100, 0}, 0, Cost{}},
			{"proxy1", Count{1, 0}, 0, Cost{Bytes: 9}},
		}
		if !reflect.DeepEqual(got.Applications, want) || got.Cost != (Cost{8<<20 + 14, 1e6}) {
			t.Errorf("got %+v with the total %+v", got.Applications, got.Cost)
		}
	})
}

func TestReportWithImpossibleCostsIsMalformed(t *testing.T) {
	for name, c := range map[string]struct{ total, shop, blog Cost }{
		"a huge total":      {total: Cost{Bytes: maxReportedCount + 1}},
		"a negative part":   {shop: Cost{ScriptMicros: -1}},
		"parts above total": {Cost{Bytes: 3}, Cost{Bytes: 2}, Cost{Bytes: 2}},
	} {
		r := proxyReport()
		r.Cost, r.Applications[0].Cost, r.Applications[1].Cost = c.total, c.shop, c.blog
		if r.isWellFormed() {
			t.Errorf("%s is accepted", name)
		}
	}
}
