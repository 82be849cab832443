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
// Only the nightly run gives them, and the tests that call testkit.Slow, to the race detector.
var (
	heavyPackages = internal("broker/state cli bench demo cluster/fsck storage/datadir storage/wal")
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
	readsFrames = regexp.MustCompile(`^\./internal/(client|gateway|protocol/amqp.*|bridge|testing/(gatewaytest|sim))$`)
	// slowTest matches a test function up to its call of testkit.Slow, and has the name as its group.
	slowTest = regexp.MustCompile(`(?m)^func (Test\w+)\(.*\n(?:\t.*\n|\n)*?\ttestkit\.Slow\(`)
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

// search returns those of the packages whose source or tests match a pattern, and the last group of each match.
func search(checkout fs.FS, packages []string, pattern *regexp.Regexp) (found, matches []string, err error) {
	for _, folder := range packages {
		files, err := fs.Glob(checkout, path.Join(folder, "*.go"))
		if err != nil {
			return nil, nil, err
		}
		for _, file := range files {
			source, err := fs.ReadFile(checkout, file)
			if err != nil {
				return nil, nil, err
			}
			for _, groups := range pattern.FindAllSubmatch(source, -1) {
				found = append(found, folder)
				matches = append(matches, string(groups[len(groups)-1]))
			}
		}
	}
	return slices.Compact(found), matches, nil
}

// exactly returns the pattern for -run or -skip that matches the named tests.
func exactly(tests ...[]string) string {
	return "^(" + strings.Join(slices.Concat(tests...), "|") + ")$"
}

// unitGroups returns the arguments of "go test" for each group of the product's tests.
func unitGroups(checkout fs.FS) (map[string][]string, error) {
	all, err := productPackages(checkout)
	if err != nil {
		return nil, err
	}
	raced, _, err := search(checkout, without(all, heavyPackages), startsGoroutine)
	if err != nil {
		return nil, err
	}
	slowTestsIn, slowTests, err := search(checkout, all, slowTest)
	if err != nil {
		return nil, err
	}
	slow, heavy := exactly(slowTests), exactly(heavyTests, slowTests)
	// The tag "mangle" overwrites each buffer of frames when it is released, which exposes a forgotten copy.
	race := []string{"-race", "-tags=mangle"}
	return map[string][]string{
		"all":            slices.Concat([]string{"-p=2"}, all),
		"slow":           slices.Concat([]string{"-p=2", "-run=" + slow}, slowTestsIn),
		"frames":         slices.Concat([]string{"-p=2", "-tags=mangle", "-skip=" + slow}, matching(all, readsFrames)),
		"race":           slices.Concat(race, []string{"-p=2", "-skip=" + heavy}, raced),
		"heavy-packages": slices.Concat(race, without(heavyPackages, internal("broker/state"))),
		"heavy-tests":    slices.Concat(race, []string{"-run=" + heavy}, raced),
	}, nil
}

// runUnit runs groups of the product's tests, also after one has failed. The working directory must be the
// checkout's root.
func runUnit(c *check, names []string) (failures error) {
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
		args = append([]string{"-count=1", "-timeout=30m"}, args...)
		failures = errors.Join(failures, runGoTestWith(c, environment, args))
	}
	return failures
}
