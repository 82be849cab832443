package repair

// StretchName lets the external tests find the file of fetched entries.
var StretchName = stretchName
