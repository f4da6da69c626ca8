package server

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Users holds the accounts of a password file. It keeps verifiers, not passwords. It is immutable.
type Users struct {
	byName map[string]account
	anyone *account // nil unless the file has just a password
	secret string   // for the salts
}

type account struct {
	verifier     scram.StoredCredentials
	grants       []string // nil: no restrictions
	maxStaleness string   // the default of the setting; may be empty
}

const (
	iterations     = 4096 // as in Postgres
	verifierPrefix = "SCRAM-SHA-256$"
)

var (
	userLine     = regexp.MustCompile(`^\s*"((?:[^"]|"")+)"\s+"((?:[^"]|"")+)"(\s[^"#]*)?(?:#.*)?$`)
	verifierForm = regexp.MustCompile(`^([1-9]\d{0,8}):([^$]+)\$([^:]{44}):(.{44})$`)
)

// ParseUsers reads a password file. It ignores blank lines and those that start with #. Each other line has
// a name, a password or its verifier from pg_authid, and grants as in session.Session.Restrict, or * for full access:
//
//	"ann" "correct horse" shop billing.totals
//
// A word such as max_staleness=5s among the grants is the user's default for that setting.
// A file may instead have a single password without quotes, which gives full access under any name.
// Errors have the number of the line, and none of its text.
func ParseUsers(text string) (*Users, error) {
	u := &Users{byName: map[string]account{}, secret: rand.Text()}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		if trimmed := strings.TrimSpace(line); trimmed == "" || trimmed[0] == '#' {
			continue
		}
		if err := u.add(strings.TrimSuffix(line, "\r")); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if u.anyone == nil && len(u.byName) == 0 {
		return nil, errors.New("there is no user and no password")
	}
	return u, nil
}

func (u *Users) add(line string) (err error) {
	isFirst := u.anyone == nil && len(u.byName) == 0
	if isFirst && strings.TrimSpace(line)[0] != '"' {
		u.anyone = &account{}
		u.anyone.verifier, err = u.verifierOf("", line)
		return err
	}
	fields := userLine.FindStringSubmatch(line)
	if fields == nil || u.anyone != nil {
		return errors.New(`write each line as "name" "password" and grants, or a single password in the whole file`)
	}
	name, password := strings.ReplaceAll(fields[1], `""`, `"`), strings.ReplaceAll(fields[2], `""`, `"`)
	var a account
	for word := range strings.FieldsSeq(strings.ReplaceAll(fields[3], ",", " ")) {
		setting, value, isSetting := strings.Cut(word, "=")
		if !isSetting || strings.ContainsAny(setting, "./") { // The name of a view may have an equals sign.
			a.grants = append(a.grants, word)
			continue
		}
		if setting != "max_staleness" || new(session.Settings).Set(setting, value) != nil {
			return errors.New("the user has an invalid setting: write max_staleness=0 or max_staleness=5s, without spaces")
		}
		a.maxStaleness = value
	}
	switch _, exists := u.byName[name]; {
	case exists:
		return errors.New("an earlier line has the same user")
	case len(a.grants) == 0:
		return errors.New("the user has no grants: add jobs, views such as shop.totals, or * for full access")
	case slices.Contains(a.grants, "*"):
		a.grants = nil
	}
	a.verifier, err = u.verifierOf(name, password)
	u.byName[name] = a
	return err
}

func (u *Users) verifierOf(name, password string) (scram.StoredCredentials, error) {
	if stored, ok := strings.CutPrefix(password, verifierPrefix); ok {
		return parseVerifier(stored)
	}
	client, err := scram.SHA256.NewClient("", password, "")
	if err != nil { // like Postgres, use the bytes of a password that SASLprep rejects
		client, _ = scram.SHA256.NewClientUnprepped("", password, "") // it cannot fail
	}
	return client.GetStoredCredentialsWithError(u.factorsOf(name))
}

// parseVerifier reads iterations:salt$StoredKey:ServerKey, as in RFC 5803.
func parseVerifier(text string) (v scram.StoredCredentials, _ error) {
	invalid := errors.New("the SCRAM verifier is damaged: copy it again")
	fields := verifierForm.FindStringSubmatch(text)
	if fields == nil {
		return v, invalid
	}
	salt, errSalt := base64.StdEncoding.DecodeString(fields[2])
	stored, errStored := base64.StdEncoding.DecodeString(fields[3])
	server, errServer := base64.StdEncoding.DecodeString(fields[4])
	if errors.Join(errSalt, errStored, errServer) != nil {
		return v, invalid
	}
	v.Iters, _ = strconv.Atoi(fields[1]) // it has at most nine digits
	v.Salt, v.StoredKey, v.ServerKey = string(salt), stored, server
	return v, nil
}

func (u *Users) factorsOf(name string) scram.KeyFactors {
	salt := hmac.New(sha256.New, []byte(u.secret))
	salt.Write([]byte(name))
	return scram.KeyFactors{Salt: string(salt.Sum(nil)[:16]), Iters: iterations}
}

// find returns the account of a user. An unknown name gets one that no password opens, so that the
// exchange does not reveal which users exist.
func (u *Users) find(name string) account {
	if u.anyone != nil {
		return *u.anyone
	}
	key := make([]byte, sha256.Size)
	rand.Read(key)
	decoy := account{grants: []string{}}
	decoy.verifier = scram.StoredCredentials{KeyFactors: u.factorsOf(name), StoredKey: key, ServerKey: key}
	if a, ok := u.byName[name]; ok {
		return a
	}
	return decoy
}
