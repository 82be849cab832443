package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestEffectiveSettingsHaveTheirDefaults(t *testing.T) {
	out, _ := execute(t, exitOK, "config", "show", "--effective", "--tx-timeout", "3m")
	wantText(t, "config show", strings.Join(strings.Fields(out), " "),
		" memory 50% ", " idle-timeout 40s ", " tx-timeout 3m ", " advertise (--listen) ", " listen-tls - ")
}

func TestHelpGroupsTheSettings(t *testing.T) {
	out, _ := execute(t, exitOK, "serve", "--help")
	wantText(t, "help", out, "--set NAME=VALUE", "\nTLS:\n      --tls-cert FILE")
}

func TestTopAndClusterStatusShowTheSameMemoryLimit(t *testing.T) {
	n := startNode(t, t.TempDir())
	top, _ := execute(t, exitOK, "top", "--once", "--admin", n.admin)
	limit := regexp.MustCompile(`memory \S+(/\S+)`).FindStringSubmatch(top)
	if limit == nil {
		t.Fatalf("top shows no memory:\n%s", top)
	}
	status, _ := execute(t, exitOK, "cluster", "status", "--admin", n.admin)
	wantText(t, "cluster status", status, limit[1])
}
