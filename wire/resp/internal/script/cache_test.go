package script_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/distcache/distcache/wire/resp/internal/script"
)

const cacheBytes = 1 << 20

// fakeScripts returns n scripts of the given size, whose digests begin with prefix.
func fakeScripts(prefix string, n, size int) (all []*script.Script) {
	text := strings.Repeat(" ", size)
	for i := range n {
		all = append(all, &script.Script{Sum: fmt.Sprint(prefix, i), Text: text})
	}
	return all
}

// keepAll calls keep, which is KeepLoaded or KeepEvaluated, for each script.
func keepAll(keep func(string, *script.Script), name string, all []*script.Script) []*script.Script {
	for _, s := range all {
		keep(name, s)
	}
	return all
}

// flood caches twice as many scripts as fit.
func flood(keep func(string, *script.Script), name string) []*script.Script {
	return keepAll(keep, name, fakeScripts("flood", 200, 10<<10))
}

func wantCached(t *testing.T, r *script.Runner, what string, all []*script.Script, want int) {
	t.Helper()
	got := 0
	for _, s := range all {
		if r.Find(s.Sum) != nil {
			got++
		}
	}
	if _, size := r.Scripts(); got != want || size > cacheBytes {
		t.Errorf("%d of %s are cached, want %d; the cache has %d bytes", got, what, want, size)
	}
}

func newRunner() *script.Runner { return script.New("7.0.15", 256<<20) }

func TestEvalEvictsNoLoadedScript(t *testing.T) {
	r := newRunner()
	loaded := keepAll(r.KeepLoaded, "blog", fakeScripts("loaded", 70, 10<<10))
	promoted := keepAll(r.KeepEvaluated, "blog", fakeScripts("promoted", 1, 10))
	keepAll(r.KeepLoaded, "blog", promoted)
	keepAll(r.KeepEvaluated, "blog", promoted)
	if n, _ := r.Scripts(); n != 71 {
		t.Errorf("the cache counts %d scripts, want 71", n)
	}
	flood(r.KeepEvaluated, "shop")
	evaluated := flood(r.KeepEvaluated, "blog")
	wantCached(t, r, "the loaded scripts", append(loaded, promoted...), 71)
	wantCached(t, r, "the oldest evaluated scripts", evaluated[:100], 0)
	wantCached(t, r, "the latest evaluated scripts", evaluated[190:], 10)
}

func TestLoadedScriptsLeaveRoomForEval(t *testing.T) {
	r := newRunner()
	earlier := keepAll(r.KeepEvaluated, "blog", fakeScripts("earlier", 90, 10<<10))
	flood(r.KeepLoaded, "shop")
	wantCached(t, r, "the latest evaluated scripts", earlier[70:], 20)
}

func TestNameWithTheMostScriptsGivesWay(t *testing.T) {
	r := newRunner()
	kinds := map[string]func(string, *script.Script){"loaded": r.KeepLoaded, "evaluated": r.KeepEvaluated}
	for kind, keep := range kinds {
		r.Flush()
		before := keepAll(keep, "blog", fakeScripts("before", 10, 10<<10))
		shared := keepAll(keep, "shop", fakeScripts("shared", 2, 10<<10))
		keep("blog", shared[0])
		if r.Use("blog", strings.ToUpper(shared[1].Sum)) != shared[1] {
			t.Error("Use did not return the script for its uppercase digest")
		}
		flood(keep, "shop")
		after := keepAll(keep, "blog", fakeScripts("after", 10, 10<<10))
		wantCached(t, r, "the other name's "+kind+" scripts", append(before, after...), 20)
		wantCached(t, r, "the "+kind+" scripts of both names", shared, 2)
	}
}

func TestNewScriptCountsForItsName(t *testing.T) {
	r := newRunner()
	blog := keepAll(r.KeepLoaded, "blog", fakeScripts("blog", 38, 10_000))
	keepAll(r.KeepLoaded, "shop", fakeScripts("shop", 37, 10_000))
	large := keepAll(r.KeepLoaded, "shop", fakeScripts("large", 1, 60_000))
	wantCached(t, r, "the large script and the other name's", append(blog, large...), 39)
}

func TestUsedScriptStays(t *testing.T) {
	r := newRunner()
	used := keepAll(r.KeepLoaded, "shop", fakeScripts("used", 3, 10))
	for _, s := range fakeScripts("flood", 200, 10<<10) {
		r.KeepLoaded("shop", s)
		r.Use("shop", used[0].Sum)
		r.KeepEvaluated("shop", used[1])
		r.Find(used[2].Sum)
	}
	flood(r.KeepEvaluated, "shop")
	wantCached(t, r, "the used scripts", used[:2], 2)
	wantCached(t, r, "the unused script", used[2:], 0)
}

func TestCacheStaysWithinItsLimit(t *testing.T) {
	r, random := newRunner(), rand.New(rand.NewPCG(1, 2))
	all := append(fakeScripts("small", 20_000, 0), fakeScripts("large", 2000, script.MaxText)...)
	for range 50_000 {
		name, s := fmt.Sprint(random.IntN(5)), all[random.IntN(len(all))]
		switch random.IntN(3) {
		case 0:
			r.KeepLoaded(name, s)
		case 1:
			r.KeepEvaluated(name, s)
		default:
			if r.Use(name, s.Sum) == nil {
				continue
			}
		}
		if n, size := r.Scripts(); n > 11_000 || size > cacheBytes || r.Find(s.Sum) != s {
			t.Fatalf("the cache has %d scripts of %d bytes, or lacks the latest script", n, size)
		}
	}
	r.Flush()
	if n, size := r.Scripts(); n != 0 || size != 0 {
		t.Errorf("after Flush, the cache holds %d scripts of %d bytes, want none", n, size)
	}
}
