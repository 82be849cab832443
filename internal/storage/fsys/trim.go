package fsys

// Trim frees the space that Preallocate has reserved beyond the end of f. The file's length and contents stay. Nothing
// may write to f meanwhile. An in-memory file system can offer this with a method Trim on the result of FileInfo.Sys.
func Trim(f File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if simulated, ok := info.Sys().(interface{ Trim() }); ok {
		simulated.Trim()
		return nil
	}
	return systemTrim(f, info.Size())
}
