package differential

var activeMQDifferences = []*known{}
