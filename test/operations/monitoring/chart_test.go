package monitoring

import (
	"cmp"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

type labels = map[string]string

// object has the fields of a Service and of a ServiceMonitor that decide how pods are scraped.
type object struct {
	Kind     string
	Metadata struct {
		Name   string
		Labels labels
	}
	Spec struct {
		JobLabel string `yaml:"jobLabel"`
		Selector struct {
			MatchLabels labels `yaml:"matchLabels"`
		}
		Endpoints []struct{ Port string }
		Ports     []port
	}
}

type port struct{ Name string }

// chartLabels renders the chart, and returns the labels that the Prometheus Operator gives to all pods of the release.
// By its API reference, a ServiceMonitor selects Services by their labels, and ports by name. The job is the value of
// the Service's label that jobLabel names, or else the Service's name.
func chartLabels(t *testing.T, release string) labels {
	text, err := exec.CommandContext(t.Context(), "helm", "template", release, "../../../packaging/helm",
		"--namespace=shop", "--set=serviceMonitor.enabled=true").Output()
	testkit.Must(t, err)
	byKind := map[string][]object{}
	for document := range strings.SplitSeq(string(text), "\n---") {
		var o object
		testkit.Must(t, yaml.Unmarshal([]byte(document), &o))
		byKind[o.Kind] = append(byKind[o.Kind], o)
	}
	monitor := byKind["ServiceMonitor"][0].Spec
	endpoint := monitor.Endpoints[0].Port
	var found []labels
	for _, service := range byKind["Service"] {
		about := service.Metadata
		unmatched := maps.Clone(monitor.Selector.MatchLabels)
		maps.DeleteFunc(unmatched, func(name, value string) bool { return about.Labels[name] == value })
		if len(unmatched) == 0 && slices.Contains(service.Spec.Ports, port{endpoint}) {
			job := cmp.Or(about.Labels[monitor.JobLabel], about.Name)
			found = append(found, labels{"job": job, "namespace": "shop", "service": about.Name, "endpoint": endpoint})
		}
	}
	if len(found) != 1 {
		t.Fatalf("the ServiceMonitor selects %v, want one Service", found)
	}
	return found[0]
}
