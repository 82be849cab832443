package state

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// releasedLogs lists the files in testdata/logs. Each was recorded by the code of its release and must never be
// recorded again. If one no longer replays, the mistake is in the state machine.
var releasedLogs = map[string]struct {
	level  uint32
	sha256 string
}{
	"v0.1.0.log.gz":  {1, "5f7d54d4dadcc38148ffd9c3168ab9970fdfa38053bf2ba012f6653efa616617"},
	"v0.2.0.log.gz":  {2, "77aa0b547ea05bc3e272feb8732e0ad71b0e093a939386d6b453e519fbf8019c"},
	"v0.3.0.log.gz":  {3, "dfb86fe7782a74b8422011614107296b235bdf4eda88d11baf66b7279918932d"},
	"v0.4.0.log.gz":  {4, "e890ada97ee0d0841f989a8d69d7dab559fdb825fff8f9d3eae86915fe127c69"},
	"v0.5.0.log.gz":  {5, "ef198020af7da6b63a1f144c3c7ae867f7bd4ffce233f1dfaf2d753e036fdc22"},
	"v0.6.0.log.gz":  {6, "32e7dc1c0a5aaffe65e4e70ff2ba77b3435c1c6fee9372d328da982b5fe2831f"},
	"v0.7.0.log.gz":  {7, "70efc3ca5f69c3961916155ab0a6679dae98f61befaae121a548ccc523d423dd"},
	"v0.8.0.log.gz":  {8, "b49a63a710427907dbbcd99220ea0c23f78e9f467733ea27394dfb8bf150abbe"},
	"v0.9.0.log.gz":  {9, "9a6f8eb4bf017ed016fe381035a61e66e9fd1997fd73cd48fb4b576458b60253"},
	"v0.10.0.log.gz": {10, "0336c5c9f08e8ef77d202184f6674e6e907493ca3c87c89e4e205d1bda2a8236"},
	"v0.11.0.log.gz": {11, "80ffeb9fb1e6196bffeb09680d32f06370e4baf119d7a0744e7ced8c6aa97eda"},

	"v0.1.0-scenarios.log.gz":  {1, "c69dfdfcafec6e0f0b2fd0bd1ba56ec8edcb3292b719660c88a75acc0858cdbb"},
	"v0.2.0-scenarios.log.gz":  {2, "802dca2b65214f7c53203793e2cf836eca65edfd656b18c73a121bc01e02927b"},
	"v0.3.0-scenarios.log.gz":  {3, "138e431e8ae44102d30b6e7c4427b5694129977575d1b0b352bb46a7ea695e99"},
	"v0.4.0-scenarios.log.gz":  {4, "3c54c8813b6a4dc75f6dad4ca0a4407a81316054f2c954b299700d167ed0a174"},
	"v0.5.0-scenarios.log.gz":  {5, "af2747df7252b55bda67dc25c800d516be21cb5632e318c0b904a56d0ad78ff0"},
	"v0.6.0-scenarios.log.gz":  {6, "0d514340b1c35d2f1688eacab8021d5e993ad0b2ca3b4dbf48af8128e0b9df0f"},
	"v0.7.0-scenarios.log.gz":  {7, "be4ded245f2e47ad9dc580e58855f9a77e8dbce6fc4d72d02ea0301017d7bdf8"},
	"v0.8.0-scenarios.log.gz":  {8, "01fc3e15269a0906fd9551d2f1fd9aefa611a214c54c5b9dd11524e173f88b6f"},
	"v0.9.0-scenarios.log.gz":  {9, "2685cedfb2e15598f5fed46f7ef4194c2d3bcf8a5791251c1534db3017775b58"},
	"v0.10.0-scenarios.log.gz": {10, "b33886771518a3e8e96c2e7bec7bba9951651622ef536f2a4e059977b7b2bb8f"},
	"v0.11.0-scenarios.log.gz": {11, "14998d4c5a3d86adc9df0b70adee2ae7c078954d50fc56ae63fde5377c156af2"},
}

func TestReleasedLogsAreUnchanged(t *testing.T) {
	testkit.CheckoutOnly(t)
	covered := map[uint32]bool{}
	for name, want := range releasedLogs {
		data, err := os.ReadFile(filepath.Join("testdata/logs", name))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%x", sha256.Sum256(data)); got != want.sha256 {
			t.Errorf("%s has SHA-256 %s, want %s: the log of a release must not be recorded again", name, got, want.sha256)
		}
		covered[want.level] = true
	}
	for level := uint32(command.Level1); level <= command.ReleasedLevel; level++ {
		if !covered[level] {
			t.Errorf("feature level %d is released and has no recorded log", level)
		}
	}
	if names, err := filepath.Glob("testdata/logs/*.log.gz"); err != nil || len(names) != len(releasedLogs) {
		t.Errorf("testdata/logs has %v (%v): list every log in releasedLogs", names, err)
	}
}
