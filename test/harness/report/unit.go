package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// These packages and tests do much work on one goroutine, move many megabytes, or hash many passwords.
// Only the nightly run gives them to the race detector.
var (
	heavyPackages = internal("broker/state cli bench demo cluster/fsck storage/datadir storage/wal")
	heavyTestsIn  = internal("cluster/backup cluster/replica storage/kv admin/events node server")
	heavyTests    = []string{
		"TestAClusterWithoutTheSecretIsNotCreatedAgain",
		"TestBackupRestoresIntoClustersOfOtherSizes",
		"TestBackupWithAFlippedBitIsRejected",
		"TestBackupWithReorderedBlocksIsRejected",
		"TestInterruptedRestoreIsNeverUsed",
		"TestBodiesAreWrittenOnce",
		"TestBufferAndPebbleMatchTheModel",
		"TestClusterFormsAgainIfItsCreatorIsLostBeforeOthersVote",
		"TestClusterFormsReplacesALostVolumeAndGrows",
		"TestConsumerThatDoesNotReadKeepsItsConnection",
		"TestDeletedRangesFreeTheDisk",
		"TestDevNodeAcceptsAnyNameAndPassword",
		"TestDiscardedOutputIsLogged",
		"TestEchoFlood",
		"TestEveryEventHasACodeAndAPage",
		"TestExportAndImport",
		"TestFrozenClientThatIsNotReadIsDroppedUnlessItsSocketIsFull",
		"TestLeadershipReachesAHealthyNodePastTwoFaultyOnes",
		"TestFullNodeSkipsPurgedMessages",
		"TestLostBlockOfAManifestIsDamageOnlyBeforeAnotherRecord",
		"TestMembersUnderCrashes",
		"TestNodeRecoversFromAnyCorruption",
		"TestPartsOverBrokenStreams",
		"TestPresettledMessageThatIsCutShortStaysInItsQueue",
		"TestRecoverWithoutLeader",
		"TestRefusalsAreLogged",
		"TestRunsMatchTheModel",
		"TestScatteredChangesShareWritesOfRuns",
		"TestSchedulerKeepsEachConnectionsOrderAndAnswersEveryBody",
		"TestScrubState",
		"TestSlowConsumerGetsWhatWasConsumedBeforeTheEnd",
		"TestSmallDiskAlwaysAcceptsSendsAgain",
		"TestStepperIsDeterministic",
		"TestStrayNodeHaltsAndJoinsOnceItIsEmpty",
		"TestTruncatedBackupIsRejected",
		"TestUsersAreRefused",
	}
)

var (
	// startsGoroutine matches the source of a package that the race detector must see. It sees the other packages
	// where goroutines drive them: in the tests of server, replica, node and the client.
	startsGoroutine = regexp.MustCompile(`(?m)^\s*go [a-z]|\.Go\b|AfterFunc`)
	// readsFrames matches the packages that read frames of AMQP on one goroutine.
	readsFrames = regexp.MustCompile(`^\./internal/(client|gateway.*|protocol/amqp.*|sim|bridge)$`)
)

// internal returns the paths of folders below internal, given their names with spaces between them.
func internal(names string) (packages []string) {
	for name := range strings.FieldsSeq(names) {
		packages = append(packages, "./internal/"+name)
	}
	return packages
}

// without returns the packages that are not among the others.
func without(packages, others []string) []string {
	return slices.DeleteFunc(slices.Clone(packages), func(p string) bool { return slices.Contains(others, p) })
}

// matching returns the packages that match a pattern.
func matching(packages []string, pattern *regexp.Regexp) []string {
	return slices.DeleteFunc(slices.Clone(packages), func(p string) bool { return !pattern.MatchString(p) })
}

// productPackages returns the packages of the product that have tests, as in "./internal/node".
func productPackages(checkout fs.FS) ([]string, error) {
	var folders []string
	err := fs.WalkDir(checkout, ".", func(name string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // a running test or build has deleted its folder
			return nil
		}
		if err != nil || name == "." {
			return err
		}
		foreign := name == "test" || name == "packaging" || name == "examples/shop" || name[0] == '.'
		output := slices.Contains([]string{"testdata", "target", "node_modules"}, entry.Name())
		if entry.IsDir() && (foreign || output) {
			return fs.SkipDir
		}
		if strings.HasSuffix(name, "_test.go") {
			folder, _ := path.Split(name)
			folders = append(folders, "./"+folder)
		}
		return nil
	})
	slices.Sort(folders)
	folders = slices.Compact(folders)
	for i, folder := range folders {
		folders[i] = strings.TrimSuffix(folder, "/")
	}
	return folders, err
}

// concurrent returns those of the packages that start a goroutine, or whose tests do.
func concurrent(checkout fs.FS, packages []string) (found []string, err error) {
	for _, folder := range packages {
		files, err := fs.Glob(checkout, path.Join(folder, "*.go"))
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			source, err := fs.ReadFile(checkout, file)
			if err != nil {
				return nil, err
			}
			if startsGoroutine.Match(source) {
				found = append(found, folder)
				break
			}
		}
	}
	return found, nil
}

// unitGroups returns the arguments of "go test" for each group of the product's tests.
func unitGroups(checkout fs.FS) (map[string][]string, error) {
	all, err := productPackages(checkout)
	if err != nil {
		return nil, err
	}
	raced, err := concurrent(checkout, without(all, heavyPackages))
	if err != nil {
		return nil, err
	}
	frames := matching(all, readsFrames)
	heavy := "^(" + strings.Join(heavyTests, "|") + ")$"
	// The tag "mangle" overwrites each buffer of frames when it is released, which exposes a forgotten copy.
	race := []string{"-race", "-tags=mangle"}
	return map[string][]string{
		"race":   slices.Concat(race, []string{"-p=2", "-skip=" + heavy}, raced),
		"steps":  slices.Concat([]string{"-p=2"}, without(all, slices.Concat(raced, frames))),
		"frames": slices.Concat([]string{"-p=2", "-tags=mangle"}, frames),
		// TestBudget counts allocations, and the race detector allocates.
		"without-race":   slices.Concat([]string{"-p=2", "-run=" + heavy + "|^TestBudget"}, heavyTestsIn),
		"heavy-packages": slices.Concat(race, without(heavyPackages, internal("broker/state"))),
		"heavy-tests":    slices.Concat(race, []string{"-run=" + heavy}, heavyTestsIn),
	}, nil
}

// runUnit runs groups of the product's tests, until one fails. The working directory must be the checkout's root.
func runUnit(c *check, names []string) error {
	groups, err := unitGroups(os.DirFS(c.Root))
	if err != nil {
		return err
	}
	for _, name := range names {
		args, ok := groups[name]
		if !ok {
			return fmt.Errorf("there is no group %q of unit tests; \"report list plan\" prints them", name)
		}
		environment := os.Environ()
		if slices.Contains(args, "-race") {
			environment = slices.DeleteFunc(environment, func(v string) bool { return v == "CGO_ENABLED=0" })
			environment = append(environment, "CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0")
		}
		if err := runGoTestWith(c, environment, append([]string{"-count=1", "-timeout=30m"}, args...)); err != nil {
			return err
		}
	}
	return nil
}
