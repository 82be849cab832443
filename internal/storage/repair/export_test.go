package repair

// RangeFileName lets the external tests find the file of fetched entries.
var RangeFileName = rangeFileName
