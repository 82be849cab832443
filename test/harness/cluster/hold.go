package cluster

import "time"

// Hold lets real time pass where time is the test's input: how long a fault lasts, or the pace of a load. The test
// must be right however much longer the pause turns out. To wait for something to happen, use testkit.Await.
func Hold(d time.Duration) { time.Sleep(d) }
