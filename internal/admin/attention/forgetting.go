package attention

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
)

// ReasonForgetting is the reason of the problem that stands for duplicate IDs which are lost for lack of memory.
const ReasonForgetting = "forgetting"

// forgettingLasts is how long the list has such a loss. The alert looks back as far.
const forgettingLasts = 30 * time.Minute

// DescribeIDLoss explains the latest loss of a duplicate ID, and reports whether it is recent.
func DescribeIDLoss(loss state.IDLoss, now time.Time) (_ Concern, recent bool) {
	ago := max(0, now.Sub(time.UnixMilli(loss.At)))
	age := time.Duration(loss.Age) * time.Millisecond
	return Concern{
		Reason: ReasonForgetting, Address: loss.Address,
		Text: fmt.Sprintf("the memory for duplicate IDs is used up, so repeats can be stored twice; %v ago, %q lost "+
			"an ID after only %v", ago.Round(time.Second), loss.Address, age.Round(time.Second)),
		Cures: []Cure{
			{Text: "raise the setting memory on all nodes"},
			{
				Text:    "find the addresses with the most IDs, and lower their duplicate-ids or duplicate-retention",
				Command: Command("queue ls -o wide --sort=-duplicate_ids"),
			},
		},
	}, ago < forgettingLasts
}
