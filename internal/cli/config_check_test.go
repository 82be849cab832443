package cli

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestConfigCheckReportsWhatServeRefuses(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"secret": strings.Repeat("0f1e2d3c", 8), "word": "plum"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	execute(t, exitOK, "cluster", "init", "--data", "member")
	const listed = "--members a=127.0.0.1:1 --name a --cluster-secret-file secret "
	for _, c := range []struct {
		flags, reason string
		status        int
	}{
		{listed + "--cluster-secret-file absent", "cluster-secret-file", exitWrong},
		{listed + "--cluster-secret-file word", "cluster-secret-file", exitWrong},
		{listed + "--name b", "doesn't list it", exitWrong},
		{listed + "--admin-password-file absent", "admin-password-file", exitWrong},
		{"--join-token-file word", "token", exitWrong},
		{"--audit-log absent/audit", "audit-log", exitWrong},
		{"--audit-log member", "a directory", exitWrong},
		{"--data word", "not a directory", exitWrong},
		{"--data member --node 2", "this is", exitWrong},
		{"--data member --dev --safety off", "durable data", exitWrong},
		{"--data member --advertise-peer=", "advertise-peer", exitWrong},
		{"--peer-listen 0.0.0.0:1 --admin 127.0.0.1:1", "same address", exitWrong},
		{"--peer-listen 0.0.0.0:0", "cluster init", exitOK},
	} {
		t.Run(c.flags, func(t *testing.T) {
			const addresses = "--listen 127.0.0.1:0 --admin 127.0.0.1:0 --peer-listen 127.0.0.1:0 --advertise-peer 127.0.0.1:1 "
			data := t.TempDir()
			flags := append([]string{"--data", data}, strings.Fields(addresses+c.flags)...)
			_, said := execute(t, c.status, append([]string{"config", "check"}, flags...)...)
			wantText(t, "config check", said, c.reason)
			if files, err := os.ReadDir(data); err != nil || len(files) > 0 {
				t.Errorf("the check has left %v, %v", files, err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
			defer cancel()
			var out, errs bytes.Buffer
			if run(ctx, append([]string{"serve"}, flags...), &out, &errs) == exitOK {
				t.Error("the node starts")
			}
			wantText(t, "serve", errs.String(), c.reason)
		})
	}
}
