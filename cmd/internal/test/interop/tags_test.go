package interop

import "testing"

// TestLargeTags checks that Symfony and Laravel can invalidate a cache tag of 20,000 entries. It does not run in
// parallel with other tests, because it keeps all CPUs busy.
func TestLargeTags(t *testing.T) {
	needs(t, "php", "/usr/share/doc/php-redis")
	f := newTestCluster(t, 3, 2, "-timeout", "60s") // a busy machine must not make the invalidation time out
	for _, w := range []framework{
		script("symfony_tag.php", "php", "/usr/share/php/Symfony/Component/Cache"),
		script("laravel_tag.php", "php", "/usr/share/php/Illuminate/Redis"),
	} {
		t.Run(w.name, func(t *testing.T) {
			needs(t, w.needs...)
			out, err := w.cmd(t.Context(), port(f.places[0].redis), port(f.places[1].redis)).CombinedOutput()
			if t.Logf("%s", out); err != nil {
				t.Error(err)
			}
		})
	}
}
