package adminapi

import "testing"

func TestNamesFollowTheLineThatScriptsMatch(t *testing.T) {
	names := Names{1: "node-1", 2: "mq3", 3: "mq2"}
	for text, legend := range map[string]string{
		"node 3 is drained, 2 connections are left": " (node 3 is mq2)",
		"leader 2; node 3 waits for node 2":         " (node 2 is mq3, node 3 is mq2)",
		"node 1 leads":                              "",
		"node 30 leads":                             "",
	} {
		if got := names.Explain(text); got != text+legend {
			t.Errorf("got %q, want %q", got, text+legend)
		}
	}
}
