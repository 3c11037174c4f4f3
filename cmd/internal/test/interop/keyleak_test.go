package interop

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	caches "github.com/distcache/distcache/wire/client"
)

// TestTicketKeysDoNotLeak checks that TLS ticket keys, and the secrets from which they are derived, do not appear in
// the cluster's files, logs or network traffic. They may appear only in the key files written for TLS servers.
func TestTicketKeysDoNotLeak(t *testing.T) {
	needs(t, "dumpcap")
	t.Parallel()
	dir, memory := t.TempDir(), testutil.SmallDisk(t, 1<<20)
	ca, sealKey := filepath.Join(dir, "ca"), filepath.Join(dir, "seal.key")
	testutil.OK(t, tlsconf.InitCA(ca, "test", time.Now()))
	certify := func(role tlsconf.Role, name string) string {
		_, err := tlsconf.NewCert(ca, tlsconf.Request{Role: role, Name: name, Hosts: []string{"127.0.0.1"}}, time.Now())
		testutil.OK(t, err)
		return filepath.Join(ca, name)
	}
	output(t, filepath.Join(bin, "dc_admin"), "seal-key", sealKey)

	cfg := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: dir}
	nodes, err := daemons.NewCluster(cfg, 3)
	testutil.OK(t, err)
	var ports []string
	for _, n := range nodes {
		at := strings.TrimPrefix(n.Listen.String(), "IP:")
		testutil.OK(t, n.UseTLS())
		ports = append(ports, "port "+port(at), "port "+port(n.Peer))
		n.Flags("-cluster", nodes.Members(), "-certs", certify(tlsconf.Node, n.Name), "-seal", sealKey)
	}
	captured := filepath.Join(t.TempDir(), "captured")
	listener := &procs.Process{Name: "dumpcap", Command: []string{"dumpcap", "-q", "-i", "lo", "-w", captured, "-f",
		strings.Join(ports, " or ")}}
	testutil.OK(t, listener.Start())
	t.Cleanup(listener.Kill)
	testutil.Eventually(t, "dumpcap is capturing", func() bool { return exists(captured) })

	all := []*procs.Process{}
	for _, n := range nodes {
		all = append(all, &n.Process)
	}
	cache := "UNIX:" + filepath.Join(memory, "cache")
	all = append(all, nodes.Proxy("dc_client", bin, "-certs", certify(tlsconf.Client, "web"), "-listen", cache,
		"-private-tickets=false",
		"-tickets", "web=raw:"+filepath.Join(memory, "keys"), "-tickets", "web=nginx:"+filepath.Join(memory, "nginx")))
	for _, p := range all {
		testutil.OK(t, p.Start())
		t.Cleanup(p.Kill)
	}
	leader, err := daemons.Leader(t.Context(), nodes)
	testutil.OK(t, err)
	admin := leader.Admin()
	defer admin.Close()
	testutil.Until(t, func() error { return admin.CreateTickets(t.Context(), "web", time.Hour, time.Hour) })

	// Read the secrets behind the TLS ticket keys directly from the cluster's internal record.
	c, err := caches.New(cache)
	testutil.OK(t, err)
	defer c.Close()
	r, err := c.Load(t.Context(), []byte(internalkey.Prefix+"tickets\x00web"), true)
	testutil.OK(t, err)
	var set struct{ Keys []struct{ Secret []byte } }
	testutil.OK(t, json.Unmarshal(r.Value, &set))
	secrets := map[string][]byte{}
	for i, k := range set.Keys {
		secrets[fmt.Sprintf("secret %d", i+1)] = k.Secret
	}
	read := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join(memory, name))
		testutil.OK(t, err)
		return b
	}
	testutil.Eventually(t, "the files have the set's keys", func() bool {
		secrets["key"], secrets["nginx' key"] = read("keys")[:32], read("nginx")
		return strings.Contains(all[3].Log(), "shared=true")
	})
	testutil.OK(t, admin.RotateTickets(t.Context(), "web", false))
	testutil.OK(t, leader.Stop()) // make the node write its state file, which is searched below

	if len(secrets) < 4 {
		t.Fatalf("got %d secrets, want at least 4", len(secrets))
	}
	look := func(where string, in []byte) {
		for name, s := range secrets {
			for form, text := range map[string]string{"": string(s), ", in hexadecimal": hex.EncodeToString(s),
				", in base64": base64.StdEncoding.EncodeToString(s)} {
				if bytes.Contains(in, []byte(text)) {
					t.Errorf("%s contains the %s%s", where, name, form)
				}
			}
		}
	}
	size := 0
	testutil.OK(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		size += len(b)
		look(path, b)
		return err
	}))
	for _, p := range all {
		look("the log of "+p.Name, []byte(p.Log()))
	}
	testutil.OK(t, listener.Stop())
	traffic, err := os.ReadFile(captured)
	testutil.OK(t, err)
	look("the network traffic", traffic)
	if t.Logf("%d bytes of files, %d of traffic", size, len(traffic)); len(traffic) < 10_000 {
		t.Error("captured under 10,000 bytes: the capture is incomplete")
	}
}
