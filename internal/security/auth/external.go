package auth

// CertificateUser returns the user for a verified client certificate with the given subject alternative names.
// The user's name must equal one of them byte for byte. If the client asked for a name, that must be the one.
// Otherwise exactly one of the names must be a user. The errors are ErrDenied and ErrLater.
func CertificateUser(asked string, names []string, find Find) (User, error) {
	var found []User
	seen := make(map[string]bool)
	for _, raw := range names {
		name, err := Name(raw)
		if err != nil || name != raw || seen[name] || (asked != "" && asked != name) {
			continue
		}
		seen[name] = true
		u, err := find(name)
		if err != nil {
			return User{}, later(err)
		}
		if u.Exists {
			found = append(found, u)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return User{}, denied("the certificate names %d users, and the client did not choose one", len(found))
	case asked != "":
		return User{}, denied("%.300q is not a user named in the certificate", asked)
	}
	return User{}, denied("the certificate names no known user")
}
