package interop

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

func oauth2ProxyPrefix() string { return filepath.Join(scratch, "oauth2-proxy") }

func oauth2ProxyPath() string { return filepath.Join(oauth2ProxyPrefix(), "bin", "oauth2-proxy") }

// installOAuth2Proxy installs oauth2-proxy from conda-forge, because Debian does not package it.
func installOAuth2Proxy(t *testing.T) {
	if !isInstalled("micromamba") {
		t.Skip("micromamba is not installed; this test needs it to install oauth2-proxy")
	}
	cmd := exec.CommandContext(t.Context(), "micromamba", "create", "--yes", "--quiet", "--prefix", oauth2ProxyPrefix(),
		"--override-channels", "--channel", "conda-forge", "oauth2-proxy=7.15.1")
	if out, err := cmd.CombinedOutput(); err != nil {
		testutil.Missing(t, "cannot install oauth2-proxy: %v\n%s", err, out[max(0, len(out)-500):])
	}
}

// oauth2Proxy returns the test setup for oauth2-proxy, which stores logins in Redis. An instance refreshes a login's
// token, under a Redis lock, once the token is one second old.
func oauth2Proxy() program {
	var idp *identityProvider
	return program{
		name: "oauth2-proxy", install: installOAuth2Proxy, store: "redis",
		start: func(t *testing.T, at endpoints) instance {
			if idp == nil {
				idp = newIdentityProvider(t)
			}
			listen, err := procs.FreeAddresses(1)
			testutil.OK(t, err)
			return instance{procs.Process{Name: "oauth2-proxy", Command: []string{oauth2ProxyPath(),
				"--provider=oidc", "--oidc-issuer-url=" + idp.issuer, "--client-id=fleet", "--client-secret=secret",
				"--cookie-secret=0123456789abcdef", "--cookie-secure=false", "--email-domain=*",
				"--upstream=static://202", "--http-address=" + listen[0], "--skip-provider-button",
				"--redirect-url=http://" + listen[0] + "/oauth2/callback", "--session-store-type=redis",
				"--redis-connection-url=redis://" + at.redis, "--cookie-refresh=1s",
				"--set-xauthrequest", "--pass-access-token"}}, listen[0]}
		},
		visits: func(_ *testing.T, at [2]string, _ [2]endpoints) []*visit {
			user := &http.Client{}
			var first string // the access token from the initial login
			return []*visit{{name: "oauth2-proxy",
				write: func(ctx context.Context) (err error) {
					user.Jar, _ = cookiejar.New(nil)
					first, err = login(ctx, user, at[0])
					if err == nil && first == "" {
						err = errors.New("login returned no token")
					}
					return err
				},
				lookup: func(ctx context.Context) (bool, error) {
					again := *user
					again.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
					for {
						token, err := login(ctx, &again, at[1])
						if token == "" || token != first {
							return token != "", err
						}
						time.Sleep(50 * time.Millisecond) // wait for the token to be refreshed
					}
				},
			}}
		},
	}
}

// login requests a page from oauth2-proxy and returns the user's access token. The token is empty if the user is
// redirected to log in.
func login(ctx context.Context, user *http.Client, at string) (token string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at+"/", nil)
	if err != nil {
		return "", err
	}
	resp, err := user.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusFound:
		return "", nil
	case http.StatusAccepted:
		return resp.Header.Get("X-Auth-Request-Access-Token"), nil
	}
	said, _ := io.ReadAll(io.LimitReader(resp.Body, 300))
	return "", fmt.Errorf("%s: %s", resp.Status, said)
}

// An identityProvider is a fake OpenID Connect provider that accepts every login.
type identityProvider struct {
	issuer string
	key    *rsa.PrivateKey
	codes  atomic.Int64
}

func newIdentityProvider(t *testing.T) *identityProvider {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp")
	p := &identityProvider{issuer: "http://" + l.Addr().String(), key: key}
	answer := func(w http.ResponseWriter, what map[string]any) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(what)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, map[string]any{"issuer": p.issuer, "authorization_endpoint": p.issuer + "/login",
			"token_endpoint": p.issuer + "/token", "jwks_uri": p.issuer + "/keys",
			"id_token_signing_alg_values_supported": []string{"RS256"}})
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, map[string]any{"keys": []any{map[string]any{"kty": "RSA", "alg": "RS256", "use": "sig", "kid": "1",
			"n": base64.RawURLEncoding.EncodeToString(key.N.Bytes()),
			"e": base64.RawURLEncoding.EncodeToString(big.NewInt(int64(key.E)).Bytes())}}})
	})
	mux.HandleFunc("/login", func(w http.ResponseWriter, r *http.Request) {
		back := url.Values{"code": {fmt.Sprint(p.codes.Add(1))}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+back.Encode(), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, map[string]any{"access_token": rand.Text(), "token_type": "Bearer",
			"refresh_token": "again", "expires_in": 3600, "id_token": p.identity(t)})
	})
	server := &http.Server{Handler: mux}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return p
}

// identity returns a signed OpenID Connect ID token.
func (p *identityProvider) identity(t *testing.T) string {
	part := func(what map[string]any) string {
		b, _ := json.Marshal(what)
		return base64.RawURLEncoding.EncodeToString(b)
	}
	now := time.Now().Unix()
	text := part(map[string]any{"alg": "RS256", "kid": "1"}) + "." + part(map[string]any{
		"iss": p.issuer, "aud": "fleet", "iat": now, "exp": now + 3600,
		"sub": "ann", "email": "ann@example.com", "email_verified": true})
	sum := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(nil, p.key, crypto.SHA256, sum[:])
	if err != nil {
		t.Error(err)
	}
	return text + "." + base64.RawURLEncoding.EncodeToString(signature)
}
