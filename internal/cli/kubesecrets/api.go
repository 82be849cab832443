package kubesecrets

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/security/certs"
)

const (
	accountDir     = "/var/run/secrets/kubernetes.io/serviceaccount/"
	requestTimeout = 30 * time.Second
)

var errNotFound = errors.New("not found")

// Namespace is a client for one namespace of the Kubernetes API.
type Namespace struct {
	url    string
	token  string
	client *http.Client
}

// OwnNamespace returns the namespace of this pod, with the permissions of its service account. It fails outside a pod.
func OwnNamespace() (*Namespace, error) {
	files := map[string]string{}
	for _, name := range []string{"namespace", "token"} {
		text, err := os.ReadFile(accountDir + name)
		if err != nil {
			return nil, fmt.Errorf("this command runs only in a pod with a service account: %w", err)
		}
		files[name] = strings.TrimSpace(string(text))
	}
	config, err := certs.Outbound(accountDir + "ca.crt")
	if err != nil {
		return nil, err
	}
	server := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	transport := &http.Transport{TLSClientConfig: config}
	return &Namespace{
		url:    "https://" + server + "/api/v1/namespaces/" + files["namespace"],
		token:  files["token"],
		client: &http.Client{Transport: transport, Timeout: requestTimeout},
	}, nil
}

// object is a Secret or a ConfigMap. JSON has a Secret's values in base64, which is how Go encodes bytes.
type object[Value []byte | string] struct {
	APIVersion string           `json:"apiVersion"`
	Kind       string           `json:"kind"`
	Metadata   metadata         `json:"metadata"`
	Type       string           `json:"type,omitempty"`
	Data       map[string]Value `json:"data"`
}

type secret = object[[]byte]

type metadata struct {
	Name            string         `json:"name"`
	ResourceVersion string         `json:"resourceVersion,omitempty"`
	Annotations     map[string]any `json:"annotations,omitempty"`
	Labels          map[string]any `json:"labels,omitempty"`
}

// read returns an object. One that does not exist has no data, and writing it creates it.
func read[Value []byte | string](ctx context.Context, n *Namespace, kind, name string) (*object[Value], error) {
	o := &object[Value]{APIVersion: "v1", Kind: kind, Metadata: metadata{Name: name}, Data: map[string]Value{}}
	answer, err := n.call(ctx, http.MethodGet, o.path(), "application/json", nil)
	if errors.Is(err, errNotFound) {
		return o, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the %s %s: %w", kind, name, err)
	}
	return o, json.Unmarshal(answer, o)
}

func (n *Namespace) secret(ctx context.Context, name string) (*secret, error) {
	return read[[]byte](ctx, n, "Secret", name)
}

func (o *object[Value]) exists() bool { return o.Metadata.ResourceVersion != "" }

func (o *object[Value]) path() string { return "/" + strings.ToLower(o.Kind) + "s/" + o.Metadata.Name }

// write stores the object, unless somebody else has done so since it was read. It also tells deployment tools not to
// prune it: the chart of v0.4.0 rendered these objects, so the tools take them for leftovers.
func (o *object[Value]) write(ctx context.Context, n *Namespace) error {
	o.Metadata.Annotations = map[string]any{
		"helm.sh/resource-policy":            "keep",
		"argocd.argoproj.io/sync-options":    "Prune=false,Delete=false",
		"argocd.argoproj.io/compare-options": "IgnoreExtraneous",
		"kustomize.toolkit.fluxcd.io/prune":  "disabled",
	}
	// Unlike a POST, a server-side apply has the name in its URL, so a Role can limit which Secrets are created. With
	// a field manager of its own, it conflicts with any other creator's data.
	contentType := "application/apply-patch+yaml"
	manager := "oncemq-" + rand.Text()
	if o.exists() {
		contentType = "application/merge-patch+json"
		manager = "oncemq"
		// kubectl prunes only objects that have one of these.
		o.Metadata.Annotations["kubectl.kubernetes.io/last-applied-configuration"] = nil
		o.Metadata.Labels = map[string]any{"applyset.kubernetes.io/part-of": nil}
	}
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	if _, err := n.call(ctx, http.MethodPatch, o.path()+"?fieldManager="+manager, contentType, body); err != nil {
		return fmt.Errorf("writing the %s %s: %w", o.Kind, o.Metadata.Name, err)
	}
	return nil
}

func (n *Namespace) call(ctx context.Context, method, path, contentType string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, n.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+n.token)
	request.Header.Set("Content-Type", contentType)
	response, err := n.client.Do(request)
	if err != nil {
		return nil, err
	}
	answer, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return nil, err
	}
	switch response.StatusCode {
	case http.StatusOK, http.StatusCreated:
		return answer, nil
	case http.StatusNotFound:
		return nil, errNotFound
	}
	var status struct{ Message string }
	_ = json.Unmarshal(answer, &status) // a proxy's answer may not be JSON, and the HTTP status is enough then
	return nil, fmt.Errorf("%s: %s", response.Status, status.Message)
}
