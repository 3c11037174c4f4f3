package kube

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

// fields is a JSON object in a request.
type fields = map[string]any

// An apiClient calls the Kubernetes API server as its administrator.
type apiClient struct {
	http  *http.Client
	token string
}

func newAPIClient(caFile, token string) (*apiClient, error) {
	text, err := os.ReadFile(caFile)
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, errors.Join(fmt.Errorf("%s has no certificate", caFile), err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	return &apiClient{&http.Client{Transport: transport, Timeout: time.Minute}, token}, nil
}

var errNotFound = errors.New("not found")

// call sends request as JSON, and decodes the reply into response. Either may be nil.
func (a *apiClient) call(method, path string, request, response any) error {
	var body bytes.Buffer
	if request != nil {
		if err := json.NewEncoder(&body).Encode(request); err != nil {
			return err
		}
	}
	req, err := http.NewRequest(method, apiServer+path, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	req.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	resp, err := a.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	reply, err := io.ReadAll(resp.Body)
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s: %w", path, errNotFound)
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s", method, path, reply)
	case err != nil || response == nil:
		return err
	}
	return json.Unmarshal(reply, response)
}

// The following types have the fields of Kubernetes' objects that the test uses.

type metadata struct {
	Name, UID, DeletionTimestamp string
	DeletionGracePeriodSeconds   int
	Labels                       map[string]string
}

type podObject struct {
	Metadata metadata
	Spec     struct {
		RestartPolicy              string
		InitContainers, Containers []containerSpec
		Volumes                    []volumeSpec
		SecurityContext            struct{ RunAsUser, RunAsGroup, FSGroup int }
	}
}

type containerSpec struct {
	Name, Image   string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef        struct{ FieldPath string }
			ConfigMapKeyRef struct{ Name, Key string }
		}
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	StartupProbe, LivenessProbe, ReadinessProbe execAction
	Lifecycle                                   struct{ PreStop execAction }
}

type execAction struct{ Exec struct{ Command []string } }

type volumeSpec struct {
	Name                  string
	EmptyDir              *struct{}
	PersistentVolumeClaim *struct{ ClaimName string }
	Secret                *secretSource
	Projected             *struct {
		DefaultMode os.FileMode
		Sources     []struct{ Secret *secretSource }
	}
}

// A secretSource is a Secret volume, which has SecretName and DefaultMode, or a part of a projected volume.
type secretSource struct {
	Name, SecretName string
	DefaultMode      os.FileMode
	Optional         bool
	Items            []struct{ Key, Path string }
}

type endpointSlice struct {
	Metadata  metadata
	Ports     []struct{ Port int }
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}
