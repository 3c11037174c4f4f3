package interop

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestResumeDiagnosis runs "dc_test -resume" against pairs of nginx servers, and checks that it correctly explains why
// they do or do not resume each other's TLS sessions.
func TestResumeDiagnosis(t *testing.T) {
	needs(t, "nginx", "openssl")
	t.Parallel()
	makeCertificate(t)
	nginx := serverKinds[slices.IndexFunc(serverKinds, func(k serverKind) bool { return k.name == "nginx" })]
	start := func(m *machine, change *strings.Replacer) string {
		s, _ := m.configureServer(t, nginx, "")
		file := s.Command[len(s.Command)-1]
		conf, err := os.ReadFile(file)
		testutil.OK(t, err)
		testutil.OK(t, os.WriteFile(file, []byte(change.Replace(string(conf))), 0o600))
		testutil.OK(t, s.Start())
		t.Cleanup(func() { _ = s.Stop() })
		return s.at.Address
	}
	var machines [2]*machine
	for i := range machines {
		machines[i] = &machine{dir: t.TempDir()}
		for _, name := range []string{"nginx", "nginx.next", "nginx.1", "nginx.2"} {
			key := make([]byte, 80)
			rand.Read(key)
			testutil.OK(t, os.WriteFile(filepath.Join(machines[i].dir, name), key, 0o600))
		}
	}
	renewed := filepath.Join(t.TempDir(), "renewed.pem")
	newCertificate(t, renewed, renewed+".key")
	same := strings.NewReplacer()
	renew := strings.NewReplacer(certificateFile(), renewed, certificateKey(), renewed+".key")

	first := start(machines[0], same)
	for second, want := range map[string]string{
		start(machines[0], same):  "",
		start(machines[1], same):  "keys not shared",
		start(machines[0], renew): "shared, but refused: other certificate",
	} {
		var said string
		testutil.Eventually(t, "both servers respond", func() bool {
			ask := exec.CommandContext(t.Context(), filepath.Join(bin, "dc_test"), "-resume", first+","+second)
			// Ignore the exit status, which is 1 unless all servers resume the TLS session.
			out, _ := ask.CombinedOutput()
			said = string(out)
			return !strings.Contains(said, "refused\n")
		})
		for _, sentence := range []string{"keys not shared", "shared, but refused: other certificate"} {
			if strings.Contains(said, ": "+sentence+"\n") != (sentence == want) {
				t.Errorf("want diagnosis %q, got:\n%s", want, said)
			}
		}
		if strings.Contains(said, "some servers do not resume") != (want != "") {
			t.Errorf("wrong summary for diagnosis %q:\n%s", want, said)
		}
	}
}
